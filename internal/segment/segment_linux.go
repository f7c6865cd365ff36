package segment

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Supported says whether this system has segments.
const Supported = true

const (
	name        = "gorun-state"
	ledgerBytes = int(unsafe.Sizeof(ledger{}))
	largePage   = 2 << 20
)

// Create makes a segment of so many bytes, which are whole pages, and has fill write them before others can.
func Create(bytes int, fill func(data []byte) error) (*Segment, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err == nil {
		if err = errors.Join(unix.Fchmod(fd, 0o600), unix.Ftruncate(fd, int64(bytes+ledgerBytes))); err != nil {
			unix.Close(fd)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%d bytes of shared memory: %w", bytes, err)
	}
	s, err := attach(fd, bytes)
	if err != nil {
		return nil, err
	}
	s.ledger.nonce = [2]int64{rand.Int64(), rand.Int64()}
	if err := s.fill(fill); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Segment) fill(fill func(data []byte) error) error {
	w, room, err := reserve(s.bytes)
	if err != nil {
		return err
	}
	defer unix.Munmap(room)
	if err := s.mapTo(w.Bytes, 0, unix.MAP_SHARED); err != nil {
		return err
	}
	// Linux makes a large page of a small one when it is asked to. Where it doesn't, small ones do.
	large := s.bytes &^ (largePage - 1)
	for at := 0; at < large; at += largePage {
		_ = s.back(at, 1)
	}
	_ = unix.Madvise(w.Bytes[:large], unix.MADV_COLLAPSE)
	if err := s.back(0, s.bytes); err != nil {
		return fmt.Errorf("%d bytes of shared memory: %w", s.bytes, err)
	}
	return fill(w.Bytes)
}

// back gets pages, so that the lack of them is an error and not the end of the process.
func (s *Segment) back(at, bytes int) error {
	for {
		if err := unix.Fallocate(s.fd, 0, int64(at), int64(bytes)); err != unix.EINTR {
			return err
		}
	}
}

// Open opens what another process of this host offers.
func Open(o Offer) (*Segment, error) {
	path := fmt.Sprintf("/proc/%d/fd/%d", o[offerProcess], o[offerDescriptor])
	other := fmt.Errorf("%s is not the segment that was offered", path)
	target, err := os.Readlink(path)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(target, "/memfd:"+name) {
		return nil, other
	}
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var stat unix.Stat_t
	if unix.Fstat(fd, &stat) != nil || stat.Size != o[offerBytes]+int64(ledgerBytes) {
		unix.Close(fd)
		return nil, other
	}
	s, err := attach(fd, int(o[offerBytes]))
	if err == nil && !s.Is(o) {
		return nil, errors.Join(other, s.Close())
	}
	return s, err
}

// attach takes a descriptor over.
func attach(fd, bytes int) (*Segment, error) {
	at, err := unix.MmapPtr(fd, int64(bytes), nil, uintptr(ledgerBytes), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("mapping shared memory: %w", err)
	}
	return &Segment{fd: fd, bytes: bytes, ledger: (*ledger)(at), process: os.Getpid()}, nil
}

// Close lets go of the segment. Windows go on showing it. A nil Segment has nothing to close.
func (s *Segment) Close() error {
	if s == nil {
		return nil
	}
	return errors.Join(unix.MunmapPtr(unsafe.Pointer(s.ledger), uintptr(ledgerBytes)), unix.Close(s.fd))
}

// hold takes or drops the lock that a process has while it writes. Its place in the file names the generation
// and the process. The kernel drops it once all threads of that process have ended.
func (s *Segment) hold(writes bool) error {
	lock := unix.Flock_t{Type: unix.F_UNLCK, Start: int64(s.generation)<<32 | int64(s.process), Len: 1}
	if writes {
		lock.Type = unix.F_RDLCK
	}
	return os.NewSyscallError("locking shared memory", unix.FcntlFlock(uintptr(s.fd), unix.F_OFD_SETLK, &lock))
}

// straggler is a process that writes in an earlier generation, or 0.
func (s *Segment) straggler() (process int, err error) {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Len: max(int64(s.generation)<<32, 1)}
	if err := unix.FcntlFlock(uintptr(s.fd), unix.F_OFD_GETLK, &lock); err != nil || lock.Type == unix.F_UNLCK {
		return 0, os.NewSyscallError("looking for locks on shared memory", err)
	}
	return int(int32(lock.Start)), nil
}

// Reserve makes a window of so many bytes, which are whole pages. It shows nothing yet.
func Reserve(bytes int) (Window, error) {
	w, _, err := reserve(bytes)
	return w, err
}

// reserve finds addresses that begin at a large page, within room.
func reserve(bytes int) (w Window, room []byte, err error) {
	room, err = unix.Mmap(-1, 0, bytes+largePage, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return w, nil, fmt.Errorf("room for %d bytes: %w", bytes, err)
	}
	before := -uintptr(unsafe.Pointer(&room[0])) & (largePage - 1)
	return Window{room[before:][:bytes:bytes]}, room, nil
}

// Show has the window begin with so many bytes of s, from an offset on. Both are whole pages.
func (w Window) Show(s *Segment, from, bytes int) error {
	return s.mapTo(w.Bytes[:bytes], from, unix.MAP_SHARED|unix.MAP_POPULATE)
}

// Keep has the window show all of s, and what this process writes from now on stay its own. Nothing is copied
// until then.
func (w Window) Keep(s *Segment) error {
	return s.mapTo(w.Bytes, 0, unix.MAP_PRIVATE|unix.MAP_NORESERVE)
}

func (s *Segment) mapTo(to []byte, from, flags int) error {
	_, err := unix.MmapPtr(s.fd, int64(from), unsafe.Pointer(&to[0]), uintptr(len(to)), unix.PROT_READ|unix.PROT_WRITE, flags|unix.MAP_FIXED)
	if err != nil {
		return fmt.Errorf("mapping %d bytes of shared memory: %w", len(to), err)
	}
	return nil
}
