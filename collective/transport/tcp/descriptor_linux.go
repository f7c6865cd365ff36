package tcp

import (
	"io"
	"net"
	"slices"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/collective/transport"
)

// flows reports whether lanes implement transport.Flow on this system.
const flows = true

// A descriptor is a socket that bypasses the runtime's network poller, whose threads would otherwise be woken by
// every arrival. One goroutine may write while another reads.
type descriptor struct {
	fd       int
	out, in  [3]unix.Iovec // I/O vectors for writing and reading
	outgoing unix.Msghdr
}

// dupDescriptor duplicates c's descriptor.
func dupDescriptor(c *net.TCPConn) (*descriptor, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	d := new(descriptor)
	var no error
	err = raw.Control(func(fd uintptr) {
		d.fd, no = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
	})
	if err == nil {
		err = no
	}
	if err != nil {
		return nil, err
	}
	d.outgoing.Iov = &d.out[0]
	return d, nil
}

// The calls below take microseconds, so they use raw system calls that do not notify the Go scheduler.

// write writes as much of a, b and c as it can without blocking. b and c may be empty. It returns 0 if the socket
// is not writable.
func (d *descriptor) write(a, b, c []byte) (int, error) {
	var n uintptr
	var errno syscall.Errno
	if len(b) == 0 && len(c) == 0 {
		if len(a) == 0 {
			return 0, nil
		}
		n, _, errno = unix.RawSyscall6(unix.SYS_SENDTO, uintptr(d.fd), uintptr(unsafe.Pointer(&a[0])), uintptr(len(a)),
			unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
	} else {
		d.outgoing.SetIovlen(fillVector(&d.out, a, b, c))
		n, _, errno = unix.RawSyscall(unix.SYS_SENDMSG, uintptr(d.fd), uintptr(unsafe.Pointer(&d.outgoing)),
			unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		d.out = [3]unix.Iovec{}
	}
	return moved(n, errno)
}

// read reads the available data into a, b and c, in order. Any of them may be empty. It returns 0 if no data is
// available.
func (d *descriptor) read(a, b, c []byte) (int, error) {
	if len(a) == 0 {
		a, b, c = b, c, nil
	}
	var n uintptr
	var errno syscall.Errno
	switch {
	case len(a) == 0:
		return 0, nil
	case len(b) == 0:
		n, _, errno = unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(d.fd), uintptr(unsafe.Pointer(&a[0])), uintptr(len(a)),
			unix.MSG_DONTWAIT, 0, 0)
	default:
		k := fillVector(&d.in, a, b, c)
		n, _, errno = unix.RawSyscall(unix.SYS_READV, uintptr(d.fd), uintptr(unsafe.Pointer(&d.in[0])), uintptr(k))
		d.in = [3]unix.Iovec{}
	}
	if n == 0 && errno == 0 {
		return 0, io.EOF
	}
	return moved(n, errno)
}

// fillVector stores the non-empty parts in v and returns their number.
func fillVector(v *[3]unix.Iovec, parts ...[]byte) (n int) {
	for _, p := range parts {
		if len(p) > 0 {
			v[n].Base = &p[0]
			v[n].SetLen(len(p))
			n++
		}
	}
	return n
}

func moved(n uintptr, errno syscall.Errno) (int, error) {
	switch errno {
	case 0:
		return int(n), nil
	case unix.EAGAIN, unix.EINTR:
		return 0, nil
	default:
		return 0, errno
	}
}

// A pollSet is a set of lanes to poll. Their descriptors are held open while they are in the set.
type pollSet struct {
	lanes [2 * transport.MaxFlows]*lane
	fds   [2*transport.MaxFlows + 2]unix.PollFd
	n     int
}

// add adds one direction of a lane to the set.
func (p *pollSet) add(l *lane, out bool) error {
	at := slices.Index(p.lanes[:p.n], l)
	if at < 0 {
		if err := l.hold(); err != nil {
			return err
		}
		at = p.n
		p.lanes[at], p.fds[at] = l, unix.PollFd{Fd: int32(l.fd.fd)}
		p.n++
	}
	events := &p.fds[at].Events
	if out {
		*events |= unix.POLLOUT | unix.POLLRDHUP
	} else {
		*events |= unix.POLLIN
	}
	return nil
}

// sleep blocks until a socket in the set is ready, the mesh closes, the extra file descriptor bell.Descriptor
// becomes readable, or the timeout bell.Limit expires.
func (p *pollSet) sleep(bell Bell) error {
	n := p.n
	if n > 0 {
		p.fds[n] = unix.PollFd{Fd: int32(p.lanes[0].mesh.alarm), Events: unix.POLLIN}
		n++
	}
	if bell.Descriptor != 0 {
		p.fds[n] = unix.PollFd{Fd: int32(bell.Descriptor), Events: unix.POLLIN}
		n++
	}
	var limit *unix.Timespec
	if bell.Limit > 0 {
		t := unix.NsecToTimespec(bell.Limit.Nanoseconds())
		limit = &t
	}
	if _, err := unix.Ppoll(p.fds[:n], limit, nil); err != nil && err != unix.EINTR {
		return err
	}
	return nil
}

// discard reads and drops n stale bytes. It reports whether they arrived before the deadline.
func (d *descriptor) discard(n uint64, until time.Time) bool {
	var waste [16 << 10]byte
	for n > 0 {
		got, err := d.read(waste[:min(n, uint64(len(waste)))], nil, nil)
		if err != nil {
			return false
		}
		n -= uint64(got)
		if got > 0 {
			continue
		}
		left := time.Until(until)
		if left <= 0 {
			return false
		}
		limit := unix.NsecToTimespec(left.Nanoseconds())
		if _, err := unix.Ppoll([]unix.PollFd{{Fd: int32(d.fd), Events: unix.POLLIN}}, &limit, nil); err != nil && err != unix.EINTR {
			return false
		}
	}
	return true
}

func (d *descriptor) close() { unix.Close(d.fd) }

// An alarm is an eventfd that wakes every goroutine that polls a mesh's lanes. Once rung, it stays set.
type alarm int

func newAlarm() (alarm, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	return alarm(fd), err
}

func (a alarm) ring()  { _, _ = unix.Write(int(a), []byte{1, 0, 0, 0, 0, 0, 0, 0}) }
func (a alarm) close() { _ = unix.Close(int(a)) }

// yield gives up the CPU to another process.
func yield() { unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }
