package main

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// ownTime waits for a child to exit, without reaping it, and returns its CPU time, excluding its children's.
func ownTime(pid int) (time.Duration, error) {
	for {
		err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		var used unix.Timespec
		err = errors.Join(err, unix.ClockGettime(int32(^pid<<3|2), &used)) // the clock ID that clock_getcpuclockid(3) returns
		return time.Duration(used.Nano()), err
	}
}
