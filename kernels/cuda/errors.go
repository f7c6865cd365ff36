package cuda

import (
	"errors"
	"fmt"
)

// What callers tell apart, by errors.Is.
var (
	// ErrUnavailable is where this build or machine has no GPU that can be used: go on without.
	ErrUnavailable = errors.New("no GPU")
	// ErrMemory is where the device has not enough left. The device can still be used.
	ErrMemory = errors.New("out of GPU memory")
	// ErrLaunch is a kernel that failed. Where it had begun to run, everything on the device
	// fails from then on, until another process opens it.
	ErrLaunch = errors.New("GPU kernel failed")
	// ErrLost is a device that does not answer any more.
	ErrLost = errors.New("GPU lost")
)

// Status is a result of the driver's, other than success.
type Status struct {
	Code int
	Text string // the driver's
}

// Error is the driver's text.
func (s *Status) Error() string { return fmt.Sprintf("%s (CUDA error %d)", s.Text, s.Code) }

// Is sorts codes into what callers tell apart. The numbers are those of CUresult.
func (s *Status) Is(target error) bool {
	switch s.Code {
	case 2: // out of memory
		return target == ErrMemory
	case 1, 98, 200, 209, 218, 222, 400, 500, 700, 701, 702, 714, 715, 716, 717, 718, 719, 720:
		return target == ErrLaunch
	case 101, 201, 214, 220, 226, 709, 999: // invalid, ECC, NVLink, contained, unknown
		return target == ErrLost
	case 3, 34, 35, 36, 46, 100, 803, 804: // not initialized, a stub, drivers that don't fit, taken, no device
		return target == ErrUnavailable
	}
	return false
}
