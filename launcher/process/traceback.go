package process

import (
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
)

const (
	// tracebackLines is the number of output lines that may follow a Python exception. If more follow, the program
	// is assumed to have handled the exception.
	tracebackLines = 200
	// stderrTimeout limits the wait for the standard error of a process that has exited.
	stderrTimeout = 500 * time.Millisecond
)

// traceback finds the last exception in a rank's standard error.
type traceback struct {
	inside    bool // between a traceback's first line and its exception
	exception string
	since     int // lines since the exception
}

func (t *traceback) line(line string) {
	for strings.HasPrefix(line, "[rank") { // torch adds its prefix once per init_process_group
		_, line, _ = strings.Cut(line, "]: ")
	}
	t.since++
	uncaught, cxx := strings.CutPrefix(line, "  what():  ") // an uncaught C++ exception, as from NCCL's watchdog
	switch {
	case strings.HasSuffix(line, "Traceback (most recent call last):"):
		t.inside = true
	case cxx:
		*t = traceback{exception: uncaught}
	case t.inside && line != "" && line[0] != ' ':
		*t = traceback{exception: line}
	case t.since > tracebackLines:
		t.exception = ""
	}
}

// lostPeer reports whether a rank exited with an exception that only reflects the loss of another rank, judging by
// its exit status and standard error. The channel read is closed once all of the rank's output has been read.
func lostPeer(end job.Ending, stderr *Tailer, read <-chan struct{}) bool {
	if end.Status != 1 && end.Signal != syscall.SIGABRT {
		return false
	}
	select {
	case <-read:
	case <-time.After(stderrTimeout):
	}
	return stderr.Tail().LostPeer()
}
