package shm

import (
	"crypto/rand"
	"fmt"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/collective/transport"
)

// An arena is the memory that this process shares with the ranks on its host: one mapped memfd, and an allocator
// for it.
type arena struct {
	memory
	mu   sync.Mutex
	fd   int
	heap *heap
}

const sealed = unix.F_SEAL_SHRINK | unix.F_SEAL_GROW | unix.F_SEAL_SEAL

// newArena creates an arena whose size in bytes is the argument reach (see Config.Reach). The arena is smaller if
// there is not enough address space.
func newArena(reach uint64) (*arena, error) {
	if reach == 0 {
		var info unix.Sysinfo_t
		if err := unix.Sysinfo(&info); err != nil {
			return nil, fmt.Errorf("reading the system's memory size: %w", err)
		}
		reach = min(uint64(info.Totalram)*uint64(info.Unit), maxReach)
		// Under ulimit -v, the largest arena that fits would leave the program little address space.
		var limit unix.Rlimit
		if unix.Getrlimit(unix.RLIMIT_AS, &limit) == nil {
			reach = min(reach, limit.Cur/16)
		}
	}
	page := uint64(os.Getpagesize())
	for size := min(up(max(reach, minReach), hugePage), maxSize); ; size = max(up(size/2, hugePage), minReach) {
		fd, err := newFile(size)
		if err == nil {
			var base unsafe.Pointer
			base, err = mapFile(fd, nil, size)
			if err == nil {
				a := &arena{memory: memory{base, size, page}, fd: fd, heap: newHeap(blocksAt(size, page), size, page)}
				if err = a.writeHeader(); err == nil {
					return a, nil
				}
				a.close()
				return nil, err
			}
			unix.Close(fd)
		}
		if size <= minReach {
			return nil, err
		}
	}
}

// newFile creates a memfd that is sealed against resizing, so that the memory cannot be truncated under a process
// that has mapped it.
func newFile(size uint64) (int, error) {
	fd, err := unix.MemfdCreate("gorun", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return 0, fmt.Errorf("creating a memfd: %w", err)
	}
	err = unix.Fchmod(fd, 0o600)
	if err == nil {
		err = unix.Ftruncate(fd, int64(size))
	}
	if err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, sealed)
	}
	if err != nil {
		unix.Close(fd)
		return 0, fmt.Errorf("creating a memfd of %d bytes: %w", size, err)
	}
	return fd, nil
}

// mapFile maps a file at address at, or at a new address if at is nil.
func mapFile(fd int, at unsafe.Pointer, size uint64) (unsafe.Pointer, error) {
	fresh := at == nil
	if fresh {
		room, err := unix.MmapPtr(-1, 0, nil, uintptr(size+hugePage), unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
		if err != nil {
			return nil, fmt.Errorf("reserving %d bytes of address space: %w", size, err)
		}
		// Huge pages must be aligned to their size.
		before := -uintptr(room) & (hugePage - 1)
		at = unsafe.Add(room, before)
		if before > 0 {
			unix.MunmapPtr(room, before)
		}
		unix.MunmapPtr(unsafe.Add(at, size), hugePage-before)
	}
	base, err := unix.MmapPtr(fd, 0, at, uintptr(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_NORESERVE|unix.MAP_FIXED)
	if err != nil {
		if fresh {
			unix.MunmapPtr(at, uintptr(size))
		}
		return nil, fmt.Errorf("mapping %d bytes: %w", size, err)
	}
	// Exclude the mapping from core dumps, which would otherwise repeat every rank's memory.
	_ = unix.Madvise(unsafe.Slice((*byte)(base), size), unix.MADV_DONTDUMP)
	return base, nil
}

// writeHeader initializes the header of a new arena.
func (a *arena) writeHeader() error {
	if err := a.back(0, clocksAt+transport.MaxLanes*2*lineStride); err != nil {
		return err
	}
	h := a.head()
	rand.Read(h.nonce[:])
	h.size, h.magic = a.size, magic
	return nil
}

// back allocates physical memory for a range of the arena. Running out of memory is then an error here rather than
// a fatal fault on first access.
func (a *arena) back(from, to uint64) error {
	from, to = from&^(a.page-1), up(to, a.page)
	for {
		err := unix.Fallocate(a.fd, unix.FALLOC_FL_KEEP_SIZE, int64(from), int64(to-from))
		switch err {
		case nil:
			return nil
		case unix.EINTR:
			continue
		}
		return fmt.Errorf("%d bytes of shared memory: %w", to-from, err)
	}
}

// useHugePages backs a range of the arena with huge pages if the kernel supports it. Each process that maps the
// range then pays one page fault per huge page rather than one per small page. Kernels rarely use huge pages for
// files by default, but MADV_COLLAPSE creates one wherever at least one small page is present.
func (a *arena) useHugePages(from, to uint64) {
	to &^= hugePage - 1
	for at := from; at < to; at += hugePage {
		if a.back(at, at+a.page) != nil {
			return
		}
	}
	if from < to {
		_ = unix.Madvise(a.bytes(from, int(to-from)), unix.MADV_COLLAPSE) // requires Linux 6.1
	}
}

// drop releases the physical memory of a range, which then reads as zeros.
func (a *arena) drop(from, to uint64) error {
	for {
		err := unix.Fallocate(a.fd, unix.FALLOC_FL_KEEP_SIZE|unix.FALLOC_FL_PUNCH_HOLE, int64(from), int64(to-from))
		if err != unix.EINTR {
			return err
		}
	}
}

// alloc allocates a zeroed block of shared memory. user is true for Fabric.Alloc and false for a lane's ring
// buffer.
func (a *arena) alloc(bytes int, user bool) (block, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	b, ok := a.heap.take(uint64(bytes))
	if !ok {
		return b, fmt.Errorf("%d bytes of shared memory: %w: the total limit is %d bytes", bytes, unix.ENOMEM, a.size)
	}
	err := a.drop(b.from, b.to) // a late writer may have left data here
	if err == nil {
		a.useHugePages(b.from, b.to)
		err = a.back(b.data, b.to)
	}
	pages := a.span(b.span)
	if err == nil {
		err = a.back(pages.from, pages.to)
	}
	if err != nil {
		a.drop(b.from, b.to)
		a.heap.give(b)
		return b, err
	}
	i, _ := a.heap.find(b.from)
	a.heap.used[i].user = user
	a.mark(b.span, b.id)
	return b, nil
}

// span returns the byte range of the arena that holds the page table entries for the address range s. The arena's
// page table maps each page to the allocated block that owns it.
func (a *arena) span(s span) span {
	return span{pagesAt + s.from/a.page*4, pagesAt + (s.to-1)/a.page*4 + 4}
}

// free returns block b to the arena's allocator and releases its physical memory.
func (a *arena) free(b block) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mark(b.span, 0)
	a.heap.give(b)
	return a.drop(b.from, b.to)
}

// place returns the block that contains p and p's offset in the arena. ok is false unless p is inside a block
// returned by Fabric.Alloc.
func (a *arena) place(p []byte) (b block, at uint64, ok bool) {
	if len(p) == 0 {
		return b, 0, false
	}
	at = uint64(uintptr(unsafe.Pointer(unsafe.SliceData(p)))) - uint64(uintptr(a.base))
	if at >= a.size {
		return b, 0, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	b, ok = a.heap.at(at, uint64(len(p)))
	return b, at, ok && b.user
}

// restart zeroes the transport.Board clocks and the ring buffer state of all lanes in the arena, for a new
// generation.
func (a *arena) restart() error {
	if err := a.drop(up(endsAt, a.page), areasAt); err != nil {
		return err
	}
	clear(a.bytes(clocksAt, int(up(endsAt, a.page)-clocksAt)))
	return nil
}

func (a *arena) close() error {
	err := unix.MunmapPtr(a.base, uintptr(a.size))
	e := unix.Close(a.fd)
	if err == nil {
		err = e
	}
	return err
}
