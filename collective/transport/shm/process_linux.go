package shm

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
)

// process identifies a process on this host, even if its PID is reused later.
type process struct {
	pid   uint32
	start uint64 // start time in clock ticks since boot
}

func thisProcess() process {
	p := process{pid: uint32(os.Getpid())}
	p.start, _ = started(p.pid)
	return p
}

// alive reports whether the process is still running.
func (p process) alive() bool {
	start, ok := started(p.pid)
	return ok && start == p.start
}

// started returns the start time of a process. ok is false if the process does not exist or has exited.
func started(pid uint32) (ticks uint64, ok bool) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, false
	}
	// Skip the command name, which may contain any character.
	fields := bytes.Fields(b[bytes.LastIndexByte(b, ')')+1:])
	if len(fields) < 20 || fields[0][0] == 'Z' || fields[0][0] == 'X' {
		return 0, false
	}
	ticks, err = strconv.ParseUint(string(fields[19]), 10, 64)
	return ticks, err == nil
}

// namespace returns the ID of this process's PID namespace, or 0 if it is unknown.
var namespace = sync.OnceValue(func() uint64 {
	link, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return 0
	}
	n, _ := strconv.ParseUint(strings.Trim(link, "pid:[]"), 10, 64)
	return n
})
