//go:build gpu && linux && amd64

package cuda

import (
	"errors"
	"runtime/debug"
	"strings"
	"testing"
	"unsafe"
)

// second is another stream, and two events for both.
func (b *bench) second() (*Stream, *Event, *Event) {
	b.Helper()
	other, err := b.NewStream()
	b.must(err)
	b.Cleanup(func() { b.must(other.Close()) })
	var events [2]*Event
	for i := range events {
		events[i], err = b.NewEvent()
		b.must(err)
		b.Cleanup(func() { b.must(events[i].Close()) })
	}
	return other, events[0], events[1]
}

// Streams that wait for each other's events compute what one stream would, at once and in a
// graph.
func TestStreamsAndGraphs(t *testing.T) {
	b := start(t)
	const n = 5000
	other, forth, back := b.second()
	x, y := b.put(b.normals(n)), b.room(n)
	// y = 2x on one stream, x = y + y on the other, x = x/2 on the first: x doubles.
	step := func() error {
		s := b.stream
		return firstError(
			Scale(s, y, x, 2, n), s.Record(forth), other.Wait(forth),
			Combine(other, Add, x, n, Operand{y, n}, Operand{y, n}), other.Record(back), s.Wait(back),
			Scale(s, x, x, 0.5, n))
	}
	want := b.get(x, n)
	doubled := func() {
		t.Helper()
		for i := range want {
			want[i] *= 2
		}
		b.near("x", b.get(x, n), doubles(want), 0)
	}
	b.must(step())
	doubled()
	g, err := b.stream.Capture(step)
	b.must(err)
	for range 10 {
		b.must(b.stream.Replay(g))
		doubled()
	}
	b.must(g.Close())
}

func TestCaptureThatFails(t *testing.T) {
	b := start(t)
	cause := errors.New("no step")
	if _, err := b.stream.Capture(func() error { return cause }); !errors.Is(err, cause) {
		t.Errorf("capture: %v, want %v", err, cause)
	}
	if _, err := b.stream.Capture(b.stream.Synchronize); err == nil {
		t.Error("who waits for a stream under capture got no error")
	}
	b.must(b.stream.Synchronize())
}

func TestPinnedMemory(t *testing.T) {
	b := start(t)
	const n = 1000
	own, err := b.AllocHost(4 * n)
	b.must(err)
	x := unsafe.Slice((*float32)(unsafe.Pointer(&own[0])), n)
	copy(x, b.normals(n))
	want := doubles(x)
	p := b.put(x)
	clear(x)
	b.must(b.stream.Download(own, p))
	b.must(b.stream.Synchronize())
	b.near("pinned", x, want, 0)
	b.must(b.FreeHost(own))

	page := make([]byte, 1<<16)
	b.must(b.Pin(page))
	b.must(b.Unpin(page))
	free, total, err := b.Room()
	b.must(err)
	if free == 0 || free > total {
		t.Errorf("%d of %d bytes are free", free, total)
	}
}

func TestEventsTakeTime(t *testing.T) {
	b := start(t)
	_, from, to := b.second()
	x := b.room(1 << 20)
	b.must(b.stream.Record(from))
	b.must(Scale(b.stream, x, x, 1, 1<<20))
	b.must(b.stream.Record(to))
	b.must(to.Synchronize())
	if ms, err := to.Since(from); err != nil || !(ms > 0) {
		t.Errorf("a kernel took %v ms (%v)", ms, err)
	}
}

// The host that looks at device memory is stopped, as it would be by a device.
func TestDeviceMemoryIsNotForTheHost(t *testing.T) {
	b := start(t)
	p := b.room(1)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() == nil {
			t.Error("the host could read memory of the device")
		}
	}()
	place := uintptr(p)
	t.Log(**(**float32)(unsafe.Pointer(&place)))
}

// What goes wrong on a device is told apart.
func TestFaults(t *testing.T) {
	for _, c := range []struct {
		orders string
		want   error
		text   string
		do     func(b *bench) error
	}{
		{"memory=10000000", ErrMemory, "20000000 bytes on GPU 0: cuMemAlloc: out of memory", func(b *bench) error {
			_, err := b.Alloc(20_000_000)
			return err
		}},
		{"launch=2", ErrLaunch, "unspecified launch failure", func(b *bench) error {
			x := b.room(10)
			b.must(Scale(b.stream, x, x, 1, 10))
			b.must(b.stream.Synchronize())
			return firstError(Scale(b.stream, x, x, 1, 10), b.stream.Synchronize())
		}},
		{"delay=1", ErrLaunch, "an illegal memory access", func(b *bench) error {
			x := b.room(1024)
			return firstError(Scale(b.stream, x, x, 1, 1025), b.stream.Synchronize())
		}},
		{"lose=20", ErrLost, "GPU kernel scale(10): cuLaunchKernel: unknown error", func(b *bench) error {
			x := b.room(10)
			for range 20 {
				if err := Scale(b.stream, x, x, 1, 10); err != nil {
					return err
				}
			}
			return nil
		}},
	} {
		t.Run(c.orders, func(t *testing.T) {
			b := start(t, c.orders)
			err := c.do(b)
			b.order("") // all is well again
			for _, kind := range []error{ErrUnavailable, ErrMemory, ErrLaunch, ErrLost} {
				if errors.Is(err, kind) != (kind == c.want) {
					t.Errorf("%v is %v: %t", err, kind, errors.Is(err, kind))
				}
			}
			if err == nil || !strings.Contains(err.Error(), c.text) {
				t.Errorf("the error is %v, want %s", err, c.text)
			}
		})
	}
}
