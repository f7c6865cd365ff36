package main

// #include <stdint.h>
import "C"

import (
	"encoding/json"
	"errors"
	"os"
	"sync"
	"time"
	"unsafe"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/python/group"
	"github.com/gorun-ml/gorun/python/rank"
	"github.com/gorun-ml/gorun/worker"
)

// The functions in this file wrap the methods of package rank. A function that can fail returns NULL on success, or
// a JSON-encoded error that the caller must free with gorun_free.

// self returns this process's Rank. The first call starts joining the job.
var self = sync.OnceValue(func() *rank.Rank {
	// A warm process (see launcher/process) gets these after it has started, so Go's copy of the environment lacks them.
	for _, name := range []string{"GORUN_MEMBER", "MASTER_PORT"} {
		if value, set := lookupEnv(name); set && os.Getenv(name) == "" {
			_ = os.Setenv(name, value) // the name is valid
		}
	}
	return rank.Start()
})

// shared holds the buffers returned by gorun_rank_alloc, by address.
var shared sync.Map

func encoded(v any) *C.char {
	text, err := json.Marshal(v)
	if err != nil {
		panic("gorun: " + err.Error()) // only strings and numbers are marshaled
	}
	return C.CString(string(text))
}

// failure encodes err for Python as the JSON list [kind, message], where kind selects the exception to raise. It
// returns NULL for a nil error.
func failure(err error) *C.char {
	kind := "interrupted"
	switch {
	case err == nil:
		return nil
	case errors.Is(err, transport.ErrMismatch):
		kind = "disagreed"
	case errors.Is(err, worker.ErrStopped):
		kind = "stopped"
	case errors.Is(err, worker.ErrResized):
		kind = "resized"
	}
	return encoded([]string{kind, err.Error()})
}

func ints(p *C.int64_t, n int) (all []int) {
	if p != nil {
		for _, v := range unsafe.Slice(p, n) {
			all = append(all, int(v))
		}
	}
	return all
}

func bytesAt(p unsafe.Pointer, n C.int64_t) []byte { return unsafe.Slice((*byte)(p), int(n)) }

// gorun_rank_setenv sets a variable in Go's copy of the environment, which was made when the library was loaded.
//
//export gorun_rank_setenv
func gorun_rank_setenv(name, value *C.char) *C.char {
	return failure(os.Setenv(C.GoString(name), C.GoString(value)))
}

// gorun_rank_next waits up to 100 ms for the job's next generation (a period with fixed membership) or for its end.
// It returns a [rank.News] as JSON.
//
//export gorun_rank_next
func gorun_rank_next() *C.char { return encoded(self().Next(100 * time.Millisecond)) }

//export gorun_rank_leave
func gorun_rank_leave(why C.int64_t, text *C.char) { self().Leave(rank.Reason(why), C.GoString(text)) }

//export gorun_rank_stop
func gorun_rank_stop() { self().Stop() }

//export gorun_rank_fix
func gorun_rank_fix(fixed C.int64_t) *C.char {
	return failure(self().Generation().Session().FixRanks(fixed != 0))
}

//export gorun_rank_group
func gorun_rank_group(number C.int64_t, ranks *C.int64_t, n C.int64_t) *C.char {
	g := self().Generation()
	err := g.Group(int(number), ints(ranks, int(n)))
	if err != nil && g.Err() == nil {
		return encoded([]string{"refused", "a rank can use at most 5 process sets at once: remove those that are not needed"})
	}
	return failure(err)
}

//export gorun_rank_ungroup
func gorun_rank_ungroup(number C.int64_t) *C.char {
	return failure(self().Generation().Ungroup(int(number)))
}

//export gorun_rank_do
func gorun_rank_do(
	number C.int64_t, about *C.char, kind, element, op, root C.int64_t,
	dst unsafe.Pointer, dstBytes C.int64_t, src unsafe.Pointer, srcBytes C.int64_t, dstCounts, srcCounts *C.int64_t,
) *C.char {
	g := self().Generation()
	comm, err := g.Comm(int(number))
	if err != nil {
		return failure(err)
	}
	return failure(g.Do(comm, C.GoString(about), group.Call{
		Kind: group.Kind(kind), Op: kernels.Op(op), Root: int(root),
		Dst: kernels.Vector{Type: kernels.Type(element), Bytes: bytesAt(dst, dstBytes)}, DstCounts: ints(dstCounts, comm.Size()),
		Src: kernels.Vector{Type: kernels.Type(element), Bytes: bytesAt(src, srcBytes)}, SrcCounts: ints(srcCounts, comm.Size()),
	}))
}

//export gorun_rank_waiting
func gorun_rank_waiting(on C.int64_t) { self().Generation().Session().Waiting(on != 0) }

//export gorun_rank_check
func gorun_rank_check() *C.char { return failure(self().Generation().Check()) }

// gorun_rank_idle lets a rank that has run out of data take part in the other ranks' all-reduces (see
// [rank.Generation.Idle]). It stores the rank that became idle last in *last, and the number of steps that
// completed during the call in *steps.
//
//export gorun_rank_idle
func gorun_rank_idle(last, steps *C.int64_t) *C.char {
	g := self().Generation()
	before := g.Session().StepsDone()
	r, err := g.Idle()
	*last, *steps = C.int64_t(r), C.int64_t(g.Session().StepsDone()-before)
	return failure(err)
}

//export gorun_rank_hold
func gorun_rank_hold(table unsafe.Pointer, bytes C.int64_t) {
	self().Generation().Hold(bytesAt(table, bytes))
}

//export gorun_rank_report
func gorun_rank_report(name *C.char, value C.double) {
	self().Generation().Session().Report(C.GoString(name), float64(value))
}

//export gorun_rank_save
func gorun_rank_save() *C.char { return failure(self().Generation().Session().SaveHeld()) }

//export gorun_rank_end_step
func gorun_rank_end_step(
	table unsafe.Pointer, bytes C.int64_t, loss, weight C.double,
	samples, epoch, steps, commNS, optimizerNS, reducedBytes C.int64_t,
) *C.char {
	return failure(self().Generation().EndStep(worker.Outcome{
		Loss: float64(loss), Weight: float64(weight), Samples: int(samples), Epoch: int(epoch), Steps: int(steps),
		Comm: time.Duration(commNS), Optimizer: time.Duration(optimizerNS), ReducedBytes: int64(reducedBytes),
	}, bytesAt(table, bytes)))
}

// gorun_rank_alloc allocates memory that is shared with the other ranks on this host. It returns the address, or 0
// if shared memory is unavailable.
//
//export gorun_rank_alloc
func gorun_rank_alloc(bytes C.int64_t) uintptr {
	s := self().Generation().Session()
	if how := s.Transport(); how == "none" || how == worker.TransportTCP {
		return 0
	}
	memory, err := s.Comm().Alloc(int(bytes))
	if err != nil {
		return 0 // the caller falls back to ordinary memory
	}
	at := uintptr(unsafe.Pointer(unsafe.SliceData(memory)))
	shared.Store(at, memory)
	return at
}

//export gorun_rank_release
func gorun_rank_release(at uintptr) *C.char {
	memory, _ := shared.LoadAndDelete(at)
	return failure(self().Generation().Session().Comm().Free(memory.([]byte)))
}
