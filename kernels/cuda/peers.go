package cuda

import (
	"fmt"
	"unsafe"
)

// MostPeers is the maximum number of ranks on a host that can sum their device buffers directly.
const MostPeers = 8

// A Key lets another process on the host open device memory.
type Key [64]byte

// Key returns the IPC handle for a whole allocation from Alloc. Other processes must close the memory before it is
// freed. Devices allocate in units of 2 MiB, so a smaller allocation may share a unit with other memory, which is
// then exposed too.
//
// Deprecated: If this process dies, the others may lose everything on their devices. Use [Device.AllocShared].
func (d *Device) Key(p Pointer) (k Key, err error) {
	if err := d.call(ipcGetMemHandle, uintptr(unsafe.Pointer(&k)), uintptr(p)); err != nil {
		return k, fmt.Errorf("share memory with other processes: %w", err)
	}
	return k, nil
}

// OpenPeer maps another process's memory. It must be on this device or on one with peer access to it.
//
// Deprecated: Use [Device.OpenShared]; see [Device.Key].
func (d *Device) OpenPeer(k Key) (p Pointer, err error) {
	const reachDevices = 1
	w := *(*[len(k) / 8]uintptr)(unsafe.Pointer(&k))
	// C passes a struct of this size on the stack, so fill the six register arguments first.
	if err := d.call(ipcOpenMemHandle, uintptr(unsafe.Pointer(&p)), reachDevices, 0, 0, 0, 0, w[0], w[1], w[2], w[3], w[4], w[5], w[6], w[7]); err != nil {
		return 0, fmt.Errorf("open memory of another process: %w", err)
	}
	return p, nil
}

// ClosePeer waits for enqueued work and then unmaps memory from OpenPeer.
func (d *Device) ClosePeer(p Pointer) error {
	return firstError(d.Synchronize(), d.call(ipcCloseMemHandle, uintptr(p)))
}

// ShareOf returns the range [first, end) of an n-element buffer that the given rank reduces in a GPU all-reduce
// among the ranks of one host. n must be a multiple of 4, and so are first and end.
func ShareOf(n, rank, ranks int) (first, end int) {
	return n / 4 * rank / ranks * 4, n / 4 * (rank + 1) / ranks * 4
}

// SumPeers performs this rank's part of an all-reduce of n elements within a host. The slice holds the device
// buffer of each rank. The rank sums its share (see [ShareOf]) and writes the result to every buffer, so all
// buffers are bit-identical once every rank has finished. No rank may start before all buffers are ready.
func SumPeers(s *Stream, of []Pointer, rank, n int) error {
	return s.sumPeers("sumPeers", of, rank, n)
}

// SumShare is like [SumPeers], but writes this rank's share of the sums to a separate buffer (to) and leaves the
// ranks' buffers unchanged. It also works on a stream from NewCopies.
func SumShare(s *Stream, to Pointer, of []Pointer, rank, n int) error {
	return s.sumPeers("sumShare", of, rank, n, at(to))
}

func (s *Stream) sumPeers(kernel string, of []Pointer, rank, n int, more ...argument) error {
	if len(of) > MostPeers || n%4 != 0 {
		return fmt.Errorf("a GPU sum needs a multiple of 4 elements and at most %d ranks, got %d elements and %d ranks", MostPeers, n, len(of))
	}
	first, end := ShareOf(n, rank, len(of))
	list := s.list[:0]
	for i := range MostPeers {
		list = append(list, at(of[min(i, len(of)-1)]))
	}
	list = append(list, size(len(of)), size(first/4), size(end/4))
	return s.launch(kernel, s.over((end-first)/4), append(list, more...)...)
}
