package shm

import (
	"math"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	futexWait = 0
	futexWake = 1
)

// sleepOn blocks on the futex f while it is set, until it is woken or timeout t expires.
func sleepOn(f *flag, t *unix.Timespec) {
	syscall.Syscall6(unix.SYS_FUTEX, uintptr(unsafe.Pointer(f)), futexWait, 1, uintptr(unsafe.Pointer(t)), 0, 0)
}

// wake wakes all sleepers on the futex f, in any process.
func wake(f *flag) {
	syscall.RawSyscall(unix.SYS_FUTEX, uintptr(unsafe.Pointer(f)), futexWake, math.MaxInt32)
}

// yield gives up the CPU to another thread of any process.
func yield() { syscall.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }
