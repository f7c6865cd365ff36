package device

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda"
)

// A mirror is a resident GPU buffer that programs and optimizer updates use in place of one host array.
type mirror struct {
	host    uintptr
	bytes   int
	at      cuda.Pointer
	shared  bool // the host is notified when the gradients in it are complete
	pinned  bool
	exposed bool // other ranks' GPUs can access it for a peer-to-peer all-reduce
	wire    wire // compressed form that is transferred instead, for a shared mirror
}

// mirrors is a list of non-overlapping mirrors, sorted by host address.
type mirrors []mirror

// of returns the device address that corresponds to the host slice x, and reports whether x is within an array that
// has a mirror.
func (t mirrors) of(x []float32) (at cuda.Pointer, held bool) {
	if w := t.find(x); w != nil {
		return w.at + cuda.Pointer(uintptr(unsafe.Pointer(&x[0]))-w.host), true
	}
	return 0, false
}

// find returns the mirror that contains x, or nil.
func (t mirrors) find(x []float32) *mirror {
	if len(x) == 0 {
		return nil
	}
	begin := uintptr(unsafe.Pointer(&x[0]))
	i, found := slices.BinarySearchFunc(t, begin, func(w mirror, begin uintptr) int { return cmp.Compare(w.host, begin) })
	if !found {
		i--
	}
	if i < 0 || begin+uintptr(4*len(x)) > t[i].host+uintptr(t[i].bytes) {
		return nil
	}
	return &t[i]
}

// maxSmallObject is the size up to which Go allocations may share a page. Such arrays are not pinned, because that
// would partly pin their neighbors, and CUDA cannot copy a partly pinned array.
const maxSmallObject = 32 << 10

// insert adds w to the list, and keeps the list sorted by host address.
func (t *mirrors) insert(w mirror) {
	i, _ := slices.BinarySearchFunc(*t, w, func(a, b mirror) int { return cmp.Compare(a.host, b.host) })
	*t = slices.Insert(*t, i, w)
}

// hidden removes the mirrors that other ranks' GPUs can access (see GPU.Expose), and returns the remaining ones.
func (t mirrors) hidden() mirrors {
	return slices.DeleteFunc(t, func(w mirror) bool { return w.exposed })
}

// Hold allocates a mirror for the host array x: an uninitialized GPU buffer that programs and optimizer updates use
// in place of x.
func (g *GPU) Hold(x []byte) error { return g.hold(x, false, kernels.Vector{}) }

// Share is like Hold, for gradients that are sent to other ranks. It allocates a GPU mirror for x. As soon as a
// program completes a gradient in the mirror, the gradient is copied to x while the program continues.
//
// The argument wire is an optional host buffer for compressed gradients. If its element type is set, the gradients
// are converted to that type and copied to wire instead, once all of them are complete. In that case x is not
// modified. The destination, x or wire, must be page-aligned.
func (g *GPU) Share(x []byte, wire kernels.Vector) error { return g.hold(x, true, wire) }

func (g *GPU) hold(x []byte, share bool, packed kernels.Vector) error {
	if len(x) == 0 {
		return nil
	}
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := g.reclaimInputs(len(x)+len(packed.Bytes), nil); err != nil {
		return g.wrap(err)
	}
	w := mirror{host: uintptr(unsafe.Pointer(&x[0])), bytes: len(x), shared: share, wire: wire{host: packed}}
	if w.at, err = g.device.Alloc(len(x)); err == nil && packed.Type != 0 {
		w.wire.at, err = g.device.Alloc(len(packed.Bytes))
	}
	if err != nil {
		return g.wrap(errors.Join(err, g.device.Free(w.at)))
	}
	// If pinning fails, as it does in some containers, copies still work but are synchronous.
	travels := w.hostBuffer(x)
	w.pinned = share && len(travels) > maxSmallObject && g.device.Pin(travels) == nil
	g.mirrors.insert(w)
	g.version++
	return nil
}

// hostBuffer returns the host memory that is copied to and from w, the GPU buffer for the host array x. That is w's
// buffer for compressed gradients if it has one, and otherwise x.
func (w *mirror) hostBuffer(x []byte) []byte {
	if w.wire.host.Type != 0 {
		return w.wire.host.Bytes
	}
	return x
}

// Holds reports whether x is within a host array that has a mirror, a resident GPU buffer (see Hold).
func (g *GPU) Holds(x []float32) bool {
	_, held := g.mirrors.of(x)
	return held
}

// Release frees the GPU buffer that Hold or Share allocated for the host array x.
func (g *GPU) Release(x []byte) error {
	if len(x) == 0 {
		return nil
	}
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	i := slices.IndexFunc(g.mirrors, func(w mirror) bool { return w.host == uintptr(unsafe.Pointer(&x[0])) })
	if i < 0 {
		return fmt.Errorf("release of %d bytes that are not held", len(x))
	}
	w := g.mirrors[i]
	g.mirrors = slices.Delete(g.mirrors, i, i+1)
	g.version++
	err = errors.Join(g.device.Free(w.at), g.device.Free(w.wire.at)) // Free waits for pending uses
	if w.pinned {
		err = errors.Join(err, g.device.Unpin(w.hostBuffer(x)))
	}
	return g.wrap(err)
}

// Upload asynchronously copies the host array x to its GPU mirror (see Hold). Work that is enqueued later sees the
// new values. The caller must not modify x until the copy has finished.
func (g *GPU) Upload(x []float32) error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	to, ok := g.mirrors.of(x)
	if !ok {
		return fmt.Errorf("upload of %d elements that are not held", len(x))
	}
	return g.wrap(g.upload(to, bytesOf(x)))
}

// upload copies x to the device, overlapping with compute. Work that is enqueued later waits for the copy.
func (g *GPU) upload(to cuda.Pointer, x []byte) error {
	if err := g.up.Upload(to, x); err != nil {
		return err
	}
	if err := g.up.Record(g.arrived); err != nil {
		return err
	}
	return g.compute.Wait(g.arrived)
}

// Download waits for all enqueued GPU work, and then copies the GPU mirror of the host array x (see Hold) back to
// x.
func (g *GPU) Download(x []float32) error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	from, ok := g.mirrors.of(x)
	if !ok {
		return fmt.Errorf("download of %d elements that are not held", len(x))
	}
	if err := g.compute.Download(bytesOf(x), from); err != nil {
		return g.wrap(err)
	}
	return g.synchronize()
}

// synchronize waits for the compute stream and returns the first pending error.
func (g *GPU) synchronize() error {
	err := g.compute.Synchronize()
	if g.failed != nil {
		err, g.failed = g.failed, nil
	}
	return g.wrap(err)
}

// bytesOf reinterprets x as bytes.
func bytesOf(x []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x))
}
