package cuda

import (
	"fmt"
	"math"
	"unsafe"
)

// A Stream is a queue of work that the device executes in order. Streams synchronize with each other only through
// events. Only one goroutine may use a stream at a time.
//
// A stream from NewCopies has no scratch memory on the device and can run only kernels that need none.
type Stream struct {
	device  *Device
	handle  uintptr
	scratch Pointer            // intermediate results of two-pass kernels, which run one at a time
	kernels map[string]uintptr // cache of kernel handles
	blas    blasHandle

	// Buffers that are reused for each launch.
	list      [maxCells]argument
	cells     [maxCells]uint64
	arguments [maxCells]uintptr // addresses of the cells
	call      [11]uintptr       // arguments of a driver call
}

// scratchBytes is the size of a stream's buffer for partial results.
const scratchBytes = 32 << 20

// NewCopies creates a stream without scratch memory, for memory copies and for kernels that need none.
func (d *Device) NewCopies() (*Stream, error) {
	s := &Stream{device: d, kernels: make(map[string]uintptr)}
	for i := range s.cells {
		s.arguments[i] = uintptr(unsafe.Pointer(&s.cells[i]))
	}
	const nonBlocking = 1 // don't synchronize with the default stream, which libraries use
	if err := d.call(streamCreate, uintptr(unsafe.Pointer(&s.handle)), nonBlocking); err != nil {
		return nil, err
	}
	return s, nil
}

// NewStream creates a general-purpose stream.
func (d *Device) NewStream() (*Stream, error) {
	s, err := d.NewCopies()
	if err != nil {
		return nil, err
	}
	if s.scratch, err = d.Alloc(scratchBytes); err != nil {
		return nil, firstError(err, s.Close())
	}
	if d.blas != nil {
		if err := s.blas.open(d.blas, s); err != nil {
			return nil, firstError(err, s.Close())
		}
	}
	return s, nil
}

// queue calls driver function f with up to four arguments. Unlike Device.call, it does not allocate.
//
//go:uintptrescapes
func (s *Stream) queue(f function, a, b, c, d uintptr) error {
	s.call = [...]uintptr{a, b, c, d, 10: 0}
	return s.device.call(f, s.call[:4]...)
}

// Upload enqueues a copy of src to the device. src must not change until the copy has finished.
func (s *Stream) Upload(dst Pointer, src []byte) error {
	if len(src) == 0 {
		return nil
	}
	return s.queue(memcpyHtoDAsync, uintptr(dst), uintptr(unsafe.Pointer(&src[0])), uintptr(len(src)), s.handle)
}

// Download enqueues a copy from the device to dst. dst must stay valid until the copy has finished.
func (s *Stream) Download(dst []byte, src Pointer) error {
	if len(dst) == 0 {
		return nil
	}
	return s.queue(memcpyDtoHAsync, uintptr(unsafe.Pointer(&dst[0])), uintptr(src), uintptr(len(dst)), s.handle)
}

// Copy copies n float32s within the device. The ranges must not overlap.
func (s *Stream) Copy(dst, src Pointer, n int) error {
	if n == 0 {
		return nil
	}
	return s.queue(memcpyDtoDAsync, uintptr(dst), uintptr(src), uintptr(4*n), s.handle)
}

// Fill sets n elements to x.
func (s *Stream) Fill(dst Pointer, x float32, n int) error {
	if n == 0 {
		return nil
	}
	return s.queue(memsetD32Async, uintptr(dst), uintptr(math.Float32bits(x)), uintptr(n), s.handle)
}

// Synchronize waits for all enqueued work. Its error may come from any of that work.
func (s *Stream) Synchronize() error {
	return firstError(s.device.call(streamSynchronize, s.handle), s.device.reported())
}

// Close waits for enqueued work and destroys the stream.
func (s *Stream) Close() error {
	return firstError(s.Synchronize(), s.blas.close(s.device), s.device.Free(s.scratch), s.device.call(streamDestroy, s.handle))
}

// Event marks a point in a stream.
type Event struct {
	device *Device
	handle uintptr
}

// NewEvent creates an event that has not been recorded yet.
func (d *Device) NewEvent() (*Event, error) {
	e := &Event{device: d}
	if err := d.call(eventCreate, uintptr(unsafe.Pointer(&e.handle)), 0); err != nil {
		return nil, err
	}
	return e, nil
}

// Record makes e mark the end of the work enqueued so far, replacing any earlier mark.
func (s *Stream) Record(e *Event) error { return s.queue(eventRecord, e.handle, s.handle, 0, 0) }

// Wait makes all later work on s wait for the most recent recording of e.
func (s *Stream) Wait(e *Event) error { return s.queue(streamWaitEvent, s.handle, e.handle, 0, 0) }

// Synchronize waits until the event's stream has reached it. The error may come from any earlier work. It returns
// immediately for an event that was never recorded.
func (e *Event) Synchronize() error {
	return firstError(e.device.call(eventSynchronize, e.handle), e.device.reported())
}

// Since returns the device time in milliseconds between from and e. Both events must have completed.
func (e *Event) Since(from *Event) (float32, error) {
	var ms float32
	err := e.device.call(eventElapsedTime, uintptr(unsafe.Pointer(&ms)), from.handle, e.handle)
	return ms, err
}

// Close destroys the event.
func (e *Event) Close() error { return e.device.call(eventDestroy, e.handle) }

// A Graph is a CUDA graph: captured work that can be enqueued again with a single call.
type Graph struct {
	device *Device
	handle uintptr
}

// Capture calls f and records the work that it enqueues instead of running it. That includes work on other streams
// that wait for an event of s, provided that s later waits for them. During the capture, nothing may allocate or
// free memory or wait for the device.
func (s *Stream) Capture(f func() error) (*Graph, error) {
	const threadLocal = 1 // the capture does not affect other threads
	if err := s.device.call(streamBeginCapture, s.handle, threadLocal); err != nil {
		return nil, err
	}
	failed := f()
	var captured uintptr
	if err := firstError(failed, s.device.call(streamEndCapture, s.handle, uintptr(unsafe.Pointer(&captured)))); err != nil {
		if captured != 0 {
			s.device.call(graphDestroy, captured) // any error here is a consequence of the first
		}
		return nil, fmt.Errorf("capture: %w", err)
	}
	g := &Graph{device: s.device}
	err := s.device.call(graphInstantiate, uintptr(unsafe.Pointer(&g.handle)), captured, 0)
	if err := firstError(err, s.device.call(graphDestroy, captured)); err != nil {
		return nil, fmt.Errorf("graph: %w", err)
	}
	return g, nil
}

// Replay enqueues the work of a graph. Replays of the same graph do not overlap.
func (s *Stream) Replay(g *Graph) error { return s.queue(graphLaunch, g.handle, s.handle, 0, 0) }

// Close destroys the graph.
func (g *Graph) Close() error { return g.device.call(graphExecDestroy, g.handle) }
