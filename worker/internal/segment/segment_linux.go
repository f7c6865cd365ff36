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

// Supported reports whether segments are available on this system.
const Supported = true

const (
	name        = "gorun-state"
	ledgerBytes = int(unsafe.Sizeof(ledger{}))
	largePage   = 2 << 20
)

// Create creates a segment of the given size, which must be a multiple of the page size. It calls fill to
// initialize the data before any other process can open the segment.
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
	// Try to use huge pages. MADV_COLLAPSE needs one small page in each. If it fails, small pages are used.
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

// back allocates physical pages. Running out of memory is then an error here rather than a fatal fault on first
// access.
func (s *Segment) back(at, bytes int) error {
	for {
		if err := unix.Fallocate(s.fd, 0, int64(at), int64(bytes)); err != unix.EINTR {
			return err
		}
	}
}

// Open opens a segment that another process on this host offers.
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

// attach maps the metadata of the memfd fd, whose data has the given size, and returns a Segment that owns fd.
func attach(fd, bytes int) (*Segment, error) {
	at, err := unix.MmapPtr(fd, int64(bytes), nil, uintptr(ledgerBytes), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("mapping shared memory: %w", err)
	}
	return &Segment{fd: fd, bytes: bytes, ledger: (*ledger)(at), process: os.Getpid()}, nil
}

// Close releases the segment. Existing mappings in windows stay valid. Closing a nil Segment does nothing.
func (s *Segment) Close() error {
	if s == nil {
		return nil
	}
	return errors.Join(unix.MunmapPtr(unsafe.Pointer(s.ledger), uintptr(ledgerBytes)), unix.Close(s.fd))
}

// hold acquires (writes is true) or releases the file lock that marks this process as writing to the segment. The
// lock covers one byte, whose offset encodes the process's generation and PID. The kernel releases it once all
// threads of the process have exited.
func (s *Segment) hold(writes bool) error {
	lock := unix.Flock_t{Type: unix.F_UNLCK, Start: int64(s.generation)<<32 | int64(s.process), Len: 1}
	if writes {
		lock.Type = unix.F_RDLCK
	}
	return os.NewSyscallError("locking shared memory", unix.FcntlFlock(uintptr(s.fd), unix.F_OFD_SETLK, &lock))
}

// staleWriter returns the PID of a process that is writing in an earlier generation, or 0.
func (s *Segment) staleWriter() (process int, err error) {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Len: max(int64(s.generation)<<32, 1)}
	if err := unix.FcntlFlock(uintptr(s.fd), unix.F_OFD_GETLK, &lock); err != nil || lock.Type == unix.F_UNLCK {
		return 0, os.NewSyscallError("looking for locks on shared memory", err)
	}
	return int(int32(lock.Start)), nil
}

// Reserve returns an unmapped window of the given size, which must be a multiple of the page size.
func Reserve(bytes int) (Window, error) {
	w, _, err := reserve(bytes)
	return w, err
}

// reserve returns a window aligned to a huge page, and the larger reservation that contains it.
func reserve(bytes int) (w Window, room []byte, err error) {
	room, err = unix.Mmap(-1, 0, bytes+largePage, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return w, nil, fmt.Errorf("reserving %d bytes of address space: %w", bytes, err)
	}
	before := -uintptr(unsafe.Pointer(&room[0])) & (largePage - 1)
	return Window{room[before:][:bytes:bytes]}, room, nil
}

// Show maps the range [from, from+bytes) of s at the start of the window. Both values must be multiples of the page
// size.
func (w Window) Show(s *Segment, from, bytes int) error {
	return s.mapTo(w.Bytes[:bytes], from, unix.MAP_SHARED|unix.MAP_POPULATE)
}

// Keep maps all of s into the window copy-on-write, so that this process's later writes are private.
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
