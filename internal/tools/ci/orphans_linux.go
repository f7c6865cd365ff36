package main

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"syscall"
)

// adoptOrphans makes this process the parent of every descendant whose own parent exits, daemons included.
func adoptOrphans() error {
	const setChildSubreaper = 36 // PR_SET_CHILD_SUBREAPER
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0); errno != 0 {
		return fmt.Errorf("becoming a subreaper: %w", errno)
	}
	return nil
}

// listChildren returns the IDs of this process's children.
func listChildren() (children []int) {
	self := strconv.Itoa(os.Getpid())
	entries, _ := os.ReadDir("/proc") // the caller tries again until no child is left
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, err := os.ReadFile("/proc/" + entry.Name() + "/stat")
		if err != nil {
			continue
		}
		// The line is "PID (NAME) STATE PARENT ...", and NAME can contain anything.
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		if len(fields) > 1 && string(fields[1]) == self {
			children = append(children, pid)
		}
	}
	return children
}
