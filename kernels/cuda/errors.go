package cuda

import (
	"errors"
	"fmt"
	"io/fs"
)

// Errors that callers can test for with errors.Is.
var (
	// ErrUnavailable means that this build or machine has no usable GPU. The caller can continue without one.
	// If no GPU or driver is there at all, rather than a broken one, the error also matches fs.ErrNotExist.
	ErrUnavailable = errors.New("no GPU")
	// ErrMemory means that the device is out of memory. The device remains usable.
	ErrMemory = errors.New("out of GPU memory")
	// ErrLaunch means that a kernel failed. If the kernel had started, all later operations on the device fail
	// until a new process opens it.
	ErrLaunch = errors.New("GPU kernel failed")
	// ErrLost means that the device has stopped responding.
	ErrLost = errors.New("GPU lost")
)

// absent marks the error of a build or a machine that has no driver or no GPU.
type absent struct{ error }

func (a absent) Unwrap() []error { return []error{a.error, fs.ErrNotExist} }

// A Status is an error code from the driver.
type Status struct {
	Code int
	Text string // the driver's description
}

// Error returns the driver's description and the code.
func (s *Status) Error() string { return fmt.Sprintf("%s (CUDA error %d)", s.Text, s.Code) }

// Is maps CUresult codes to this package's sentinel errors.
func (s *Status) Is(target error) bool {
	switch s.Code {
	case 2: // out of memory
		return target == ErrMemory
	case 1, 98, 200, 209, 218, 222, 400, 500, 700, 701, 702, 714, 715, 716, 717, 718, 719, 720:
		return target == ErrLaunch
	case 101, 201, 214, 220, 226, 709, 999: // invalid, ECC, NVLink, contained, unknown
		return target == ErrLost
	case 100: // no device
		return target == ErrUnavailable || target == fs.ErrNotExist
	case 3, 34, 35, 36, 46, 803, 804: // not initialized, stub library, driver mismatch, device busy
		return target == ErrUnavailable
	}
	return false
}

// initAdvice returns a clause with the remedy for an error of cuInit, or "".
func initAdvice(err error) string {
	status, ok := errors.AsType[*Status](err)
	if !ok {
		return ""
	}
	switch status.Code {
	case 34:
		return ": remove the CUDA toolkit's stubs directory from LD_LIBRARY_PATH"
	case 802:
		return ": check that nvidia-fabricmanager is running"
	case 803, 804:
		return ": libcuda doesn't match the kernel module; reboot after a driver update, or remove cuda/compat from the library path"
	}
	return ""
}
