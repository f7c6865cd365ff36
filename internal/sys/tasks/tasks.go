// Package tasks runs long tasks on the thread pool of package parallel, one task at a time per thread, so that the
// caller can give each thread its own scratch memory and can stop early.
package tasks

import (
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// Run calls f for each task in [0, n), on up to the given number of threads but at least one. Calls that overlap in
// time get different values of thread, which is below that number.
//
// The caller's goroutine calls check after each of its own tasks. If check fails, Run starts no more tasks, waits for
// those that are running, and returns the error.
func Run(n, threads int, f func(task, thread int), check func() error) (err error) {
	var next atomic.Int64
	threads = min(max(threads, 1), n)
	// The loop's items are the thread numbers. Each item takes tasks until none are left.
	parallel.ForThreads(threads, threads, time.Second, &next, func(next *atomic.Int64, helper *parallel.Thread, thread, _ int) {
		for task := int(next.Add(1) - 1); task < n; task = int(next.Add(1) - 1) {
			f(task, thread)
			if helper != nil {
				continue
			}
			if err = check(); err != nil {
				next.Store(int64(n))
			}
		}
	})
	return err
}
