// Package parallel runs the loops of CPU kernels on several threads, without allocating.
//
// A process has one pool of helper threads, because its cores are one resource. The pool serves one loop at a time.
// A loop that finds the pool in use, such as a nested loop, runs on its caller alone, and the pool leaves a core
// free for each such caller. A busy server therefore runs one request per core, and an idle one uses all cores for a
// single request.
//
// How a loop is divided depends on timing. For reproducible results, each item must be computed in the same way
// whatever range it is part of, and no sum may span items.
package parallel

import (
	"sync/atomic"
	"time"
)

// MaxThreads is the largest number of threads that work on one loop.
const MaxThreads = 1024

const (
	minPerThread = 20 * time.Microsecond // less work doesn't pay for moving its data to another core
	minPerRange  = 4 * time.Microsecond
)

// extraThreads is the number of threads that a loop may use in addition to its caller's, so the zero value means
// one thread.
var extraThreads atomic.Int32

// SetThreads sets the number of threads that the loops of this process may use, and returns the previous number.
// The initial number is 1. Loops that are already running are not affected.
func SetThreads(n int) (previous int) {
	return int(extraThreads.Swap(int32(min(max(n, 1), MaxThreads)-1))) + 1
}

// Threads returns the number that SetThreads has set.
func Threads() int { return int(extraThreads.Load()) + 1 }

// Elements estimates the time of an element-wise pass over n float32 values.
func Elements(n int) time.Duration { return time.Duration(n / 4) }

// Products estimates the time of n multiply-adds in a matrix multiplication.
func Products(n int) time.Duration { return time.Duration(n / 32) }

// For calls body(arg, t, lo, hi) for disjoint ranges [lo, hi) that cover [0, n), and returns when all calls have
// returned. work is a rough estimate of the whole loop's time on one thread. A loop that is too short to divide is
// a single call. If body panics on any thread, For panics with the same value.
//
// A function literal that captures variables is allocated, so pass everything that body needs in arg.
func For[A any](n int, work time.Duration, arg A, body func(arg A, t *Thread, lo, hi int)) {
	ForThreads(Threads(), n, work, arg, body)
}

// ForThreads is like For, but uses up to the given number of threads, whatever SetThreads has set.
func ForThreads[A any](threads, n int, work time.Duration, arg A, body func(arg A, t *Thread, lo, hi int)) {
	useful := min(n, int(work/minPerThread), MaxThreads)
	if threads < 2 || useful < 2 {
		if n > 0 {
			body(arg, nil, 0, n)
		}
		return
	}
	p := &shared
	threads = min(useful, threads-int(p.callers.Add(1))+1)
	defer p.callers.Add(-1)
	if threads < 2 || !p.inUse.TryLock() {
		body(arg, nil, 0, n)
		return
	}
	defer p.inUse.Unlock()
	l := instance[loop[A]](&p.loops)
	*l = loop[A]{arg, body}
	defer func() { *l = loop[A]{} }() // don't keep the caller's memory alive
	p.run(l, threads, n, max(1, n/int(work/minPerRange)))
}

// A loop holds the arguments of For on the heap, where other threads can read them.
type loop[A any] struct {
	arg  A
	body func(arg A, t *Thread, lo, hi int)
}

func (l *loop[A]) do(t *Thread, lo, hi int) { l.body(l.arg, t, lo, hi) }

// Scratch returns per-thread scratch memory for the body of a [For] loop. t is the Thread that the body was passed.
// On the thread that called For, the result is own. On a helper thread, it is a T that belongs to that thread,
// which is initially zero and is reused by all loops in the process.
func Scratch[T any](t *Thread, own *T) *T {
	if t == nil {
		return own
	}
	return instance[T](&t.scratch)
}

// instances holds one value of each type. Its keys are nil pointers of those types.
type instances map[any]any

// instance returns the T in all, and creates it if there is none.
func instance[T any](all *instances) *T {
	v, ok := (*all)[(*T)(nil)].(*T)
	if !ok {
		if *all == nil {
			*all = instances{}
		}
		v = new(T)
		(*all)[(*T)(nil)] = v
	}
	return v
}
