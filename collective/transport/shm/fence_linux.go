package shm

import (
	"golang.org/x/sys/unix"
)

// replace fences off stale peers. It maps new memory at the arena's addresses and copies the allocated blocks into
// it. A process that has mapped the old memory can still write there, but this process does not see the writes.
//
// This is needed because a rank that was suspended, and therefore dropped from the next generation, still has its
// peers' memory mapped. When it resumes, it first completes whatever it was doing.
func (a *arena) replace() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	fd, err := newFile(a.size)
	if err != nil {
		return err
	}
	base, err := mapFile(fd, nil, a.size)
	if err != nil {
		unix.Close(fd)
		return err
	}
	fresh := &arena{memory: memory{base, a.size, a.page}, fd: fd}
	err = fresh.writeHeader()
	for _, b := range a.heap.used {
		if err != nil {
			break
		}
		pages := a.span(b.span)
		if err = fresh.back(pages.from, pages.to); err == nil {
			err = fresh.back(b.data, b.to)
		}
		if err == nil {
			copy(fresh.bytes(b.data, int(b.bytes)), a.bytes(b.data, int(b.bytes)))
			fresh.mark(b.span, b.id)
		}
	}
	if err == nil {
		_, err = mapFile(fd, a.base, a.size)
	}
	if err != nil {
		fresh.close()
		return err
	}
	unix.MunmapPtr(base, uintptr(a.size))
	unix.Close(a.fd)
	a.fd = fd
	return nil
}
