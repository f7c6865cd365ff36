//go:build !linux

package tcp

import (
	"errors"
	"net"
	"time"
)

// flows reports whether lanes implement transport.Flow on this system.
const flows = false

// descriptor is a stub. On this system all I/O uses the runtime's network poller, and lanes do not implement
// transport.Flow.
type descriptor struct{}

func dupDescriptor(*net.TCPConn) (*descriptor, error) { return nil, errors.ErrUnsupported }

func (*descriptor) write(_, _, _ []byte) (int, error) { return 0, errors.ErrUnsupported }
func (*descriptor) read(_, _, _ []byte) (int, error)  { return 0, errors.ErrUnsupported }
func (*descriptor) discard(uint64, time.Time) bool    { return false }
func (*descriptor) close()                            {}

// alarm is a stub, because no goroutine polls descriptors directly.
type alarm struct{}

func newAlarm() (alarm, error) { return alarm{}, nil }
func (alarm) ring()            {}
func (alarm) close()           {}

type pollSet struct {
	lanes [0]*lane
	n     int
}

func (*pollSet) add(*lane, bool) error { return errors.ErrUnsupported }
func (*pollSet) sleep(Bell) error      { return errors.ErrUnsupported }
func yield()                           {}
