// Command lib is the shared library behind the gorun Python package. It exposes process groups through a few C
// functions. A function that can fail stores an error string in *failed, which the caller must free with
// gorun_free.
package main

/*
#include <stdint.h>
#include <stdlib.h>

typedef struct {
	int32_t kind, type, op, root;
	void *dst, *src;
	int64_t dst_bytes, src_bytes;
	const int64_t *dst_counts, *src_counts; // one per rank, or NULL
} gorun_call;
*/
import "C"

import (
	"encoding/json"
	"errors"
	"os"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/python/group"
)

func main() {}

// groups holds this process's groups, keyed by the handles that Python uses.
var groups struct {
	sync.RWMutex
	last int64
	all  map[int64]member
}

type member struct {
	*group.Group
	size int
}

func get(number C.int64_t) member {
	groups.RLock()
	defer groups.RUnlock()
	return groups.all[int64(number)]
}

func put(number int64, m member) int64 {
	groups.Lock()
	defer groups.Unlock()
	if number == 0 {
		groups.last++
		number = groups.last
	}
	if groups.all == nil {
		groups.all = map[int64]member{}
	}
	groups.all[number] = m
	return number
}

func fail(failed **C.char, err error) {
	if err != nil {
		*failed = C.CString(err.Error())
	}
}

// lookupEnv reads the C environment, because Go's copy does not reflect changes made by Python.
func lookupEnv(name string) (string, bool) {
	key := C.CString(name)
	defer C.free(unsafe.Pointer(key))
	value := C.getenv(key)
	return C.GoString(value), value != nil
}

//export gorun_free
func gorun_free(text *C.char) { C.free(unsafe.Pointer(text)) }

// gorun_open opens a group from JSON options and returns its handle. *peer is set to the connection information for
// the other ranks, which the caller must free with gorun_free.
//
//export gorun_open
func gorun_open(text *C.char, peer, failed **C.char) C.int64_t {
	g, err := group.OpenFrom([]byte(C.GoString(text)), lookupEnv)
	if err != nil {
		fail(failed, err)
		return 0
	}
	info, err := json.Marshal(g.Peer())
	if err != nil {
		panic("gorun: " + err.Error()) // a Peer always marshals
	}
	*peer = C.CString(string(info))
	return C.int64_t(put(0, member{Group: g}))
}

// gorun_join connects the group's ranks. text is a JSON list of every rank's connection information.
//
//export gorun_join
func gorun_join(number C.int64_t, rank C.int32_t, text *C.char, failed **C.char) {
	var peers []group.Peer
	if err := json.Unmarshal([]byte(C.GoString(text)), &peers); err != nil {
		fail(failed, err)
		return
	}
	g := get(number)
	if err := g.Join(int(rank), peers); err != nil {
		fail(failed, err)
		return
	}
	put(int64(number), member{g.Group, len(peers)})
	if _, set := os.LookupEnv("GOMAXPROCS"); !set {
		runtime.GOMAXPROCS(max(2, min(runtime.GOMAXPROCS(0), runtime.NumCPU()/g.Near()))) // never increase it for a smaller group
	}
}

var errDestroyed = errors.New("the process group was destroyed")

// gorun_do runs a collective operation on the group whose handle is number, and returns an error string, or NULL.
// The error is a result rather than an argument because each argument adds overhead in Python. For the same reason,
// the handle is a plain int.
//
//export gorun_do
func gorun_do(number C.int, c *C.gorun_call) (failed *C.char) {
	g := get(C.int64_t(number))
	if g.Group == nil {
		fail(&failed, errDestroyed)
		return failed
	}
	counts := func(p *C.int64_t) (all []int) {
		if p != nil {
			for _, n := range unsafe.Slice((*int64)(p), g.size) {
				all = append(all, int(n))
			}
		}
		return all
	}
	vector := func(p unsafe.Pointer, bytes C.int64_t) kernels.Vector {
		return kernels.Vector{Type: kernels.Type(c._type), Bytes: unsafe.Slice((*byte)(p), int(bytes))}
	}
	fail(&failed, g.Do(group.Call{
		Kind: group.Kind(c.kind), Dst: vector(c.dst, c.dst_bytes), Src: vector(c.src, c.src_bytes), Op: kernels.Op(c.op), Root: int(c.root),
		DstCounts: counts(c.dst_counts), SrcCounts: counts(c.src_counts),
	}))
	return failed
}

// gorun_post starts a point-to-point send or receive on the group whose handle is number. The caller chooses id to
// identify the message. data must stay valid until gorun_finished has returned that id.
//
//export gorun_post
func gorun_post(number, id, send, peer, tag, element C.int64_t, data unsafe.Pointer, bytes C.int64_t, failed **C.char) {
	g := get(number)
	if g.Group == nil {
		fail(failed, errDestroyed)
		return
	}
	fail(failed, g.Post(group.Message{
		ID: int64(id), Send: send != 0, Peer: int(peer), Tag: int64(tag),
		Data: kernels.Vector{Type: kernels.Type(element), Bytes: unsafe.Slice((*byte)(data), int(bytes))},
	}))
}

// gorun_finished waits for a message to complete and returns its ID. It returns 0 once the group is closed and no
// message's data is in use.
//
//export gorun_finished
func gorun_finished(number C.int64_t, peer *C.int64_t, failed **C.char) C.int64_t {
	g := get(number)
	if g.Group == nil {
		return 0
	}
	r, _ := g.Finished()
	*peer = C.int64_t(r.Peer)
	fail(failed, r.Err)
	return C.int64_t(r.ID)
}

//export gorun_set_timeout
func gorun_set_timeout(number, nanoseconds C.int64_t) {
	if g := get(number); g.Group != nil {
		g.SetPatience(time.Duration(nanoseconds))
	}
}

//export gorun_abort_group
func gorun_abort_group(number C.int64_t, cause *C.char) {
	if g := get(number); g.Group != nil {
		g.Abort(errors.New(C.GoString(cause)))
	}
}

//export gorun_close
func gorun_close(number C.int64_t, failed **C.char) {
	if g := get(number); g.Group != nil {
		fail(failed, g.Close())
	}
	groups.Lock()
	defer groups.Unlock()
	delete(groups.all, int64(number))
}
