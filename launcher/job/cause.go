package job

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Cause is the root cause of a job's failure. Later failures that resulted from it are not reported.
type Cause struct {
	Rank   int          `json:"rank"` // -1 if no rank is to blame
	Host   string       `json:"host"`
	Kind   control.Kind `json:"kind"`
	Detail string       `json:"detail"`
	Step   int          `json:"step"`
	Times  int          `json:"times,omitempty"` // consecutive failures at this step, if they ended the job
	PID    int          `json:"pid,omitempty"`
	Stderr []string     `json:"stderr,omitempty"` // last lines of the rank's standard error

	member string
}

// namesStep matches a message that already mentions a step.
var namesStep = regexp.MustCompile(`\bstep \d`)

// advises matches a failure detail that may end in advice for the user. Cause.String then adds the step number in
// parentheses, so that it doesn't read as part of the advice.
var advises = regexp.MustCompile(`^failed: .*: `)

// String returns the cause as a clause that names the rank and what happened.
func (c Cause) String() string {
	var b strings.Builder
	switch {
	case c.Rank >= 0 && c.PID > 0:
		fmt.Fprintf(&b, "rank %d (host %s, pid %d) ", c.Rank, c.Host, c.PID)
	case c.Rank >= 0:
		fmt.Fprintf(&b, "rank %d (host %s) ", c.Rank, c.Host)
	}
	switch repeated := strings.TrimPrefix(c.Detail, "failed: "); {
	case c.Times > 0 && c.Step > 0:
		fmt.Fprintf(&b, "failed %d times at step %d: %s", c.Times, c.Step, repeated)
	case c.Times > 0:
		fmt.Fprintf(&b, "failed %d times before its first step: %s", c.Times, repeated)
	case c.Step <= 0 || namesStep.MatchString(c.Detail):
		b.WriteString(c.Detail)
	case advises.MatchString(c.Detail):
		fmt.Fprintf(&b, "%s (at step %d)", c.Detail, c.Step)
	default:
		fmt.Fprintf(&b, "%s at step %d", c.Detail, c.Step)
	}
	return b.String()
}

// deterministic reports whether a restarted rank would fail the same way.
func deterministic(f control.Failure) bool {
	switch f.Kind {
	case control.KindStopped, control.KindMismatch, control.KindData, control.KindNonFinite, control.KindCheckpoint, control.KindNoFinish, control.KindLaunch:
		return true
	case control.KindError:
		switch f.Status {
		case control.StatusUsage, control.StatusCheckpoint, control.StatusDisagree, control.StatusAuth:
			return true
		}
	}
	return f.Final
}

// causeOf returns the cause and exit status for a rank's exit or reported failure. steps is the job's step count.
// It is used if the rank's own count is lower, because ranks advance in lockstep and a dying rank's last reports
// are lost.
func causeOf(c *candidate, steps int) (Cause, int) {
	cause := Cause{Rank: c.rank, Host: c.host, Step: max(c.step, steps), PID: c.pid, member: c.member, Stderr: c.tail.Lines}
	if f := c.failure; f != nil {
		cause.Kind, cause.Detail = f.Kind, verb(f.Kind)+f.Detail
		cause.Step = max(cause.Step, f.Step)
		status := f.Status
		if status == 0 {
			status = max(c.end.Status, 1)
		}
		return cause, status
	}
	switch {
	case c.stalled != "":
		cause.Kind, cause.Detail = control.KindTimeout, c.stalled
		return cause, control.StatusTemporary
	case c.end.lost != "":
		cause.Kind, cause.Detail = control.KindHost, "was lost with its host: "+c.end.lost
	case c.advice != "" && c.end.Starved:
		cause.Kind, cause.Detail = control.KindMemory, fmt.Sprintf("failed: out of memory at its cgroup's limit of %d MiB: %s", c.end.Limit>>20, c.advice)
	case c.advice != "" && OutOfMemory(c.tail.Panic):
		cause.Kind, cause.Detail = control.KindMemory, "failed: out of memory: "+c.advice
	case c.tail.Panic != "" && c.end.Signal == 0:
		cause.Kind, cause.Detail = control.KindPanic, "panicked: "+c.tail.Panic
	case c.end.Starved:
		cause.Kind, cause.Detail = control.KindMemory, oomDetail(c.end.Limit)
	case c.end.Signal != 0:
		cause.Kind, cause.Detail = control.KindSignal, "was killed by "+words.Signal(c.end.Signal)
	case c.end.Status == 0 && c.registered:
		cause.Kind, cause.Detail = control.KindNoFinish, "exited with status 0 before its training function returned, "+
			"or without calling job.Close of package dist: its training is not counted"
		return cause, control.StatusDisagree
	case c.end.Status == 0:
		cause.Kind, cause.Detail = control.KindNoFinish, "exited with status 0 without calling worker.Run: "+
			"nothing was trained; pass --gang if the program doesn't use the worker API"
		return cause, control.StatusDisagree
	default:
		cause.Kind, cause.Detail = control.KindExit, fmt.Sprintf("exited with status %d", c.end.Status)+raised(c.tail.Lines)
		if c.end.Status == 1 && c.tail.Raised != "" && raised(c.tail.Lines) == "" { // other lines followed the exception
			cause.Detail += ": " + words.Line(c.tail.Raised)
		}
	}
	return cause, c.end.Status
}

// exception matches the last line of a Python traceback, which torch may prefix with the rank.
var exception = regexp.MustCompile(`^(?:\[rank\d+\]: )*([\w.]+(?:Error|Exception): .+)`)

// raised returns the last exception in stderr, prefixed with ": ", or "" if there is none.
func raised(stderr []string) string {
	for _, line := range slices.Backward(stderr) {
		if m := exception.FindStringSubmatch(line); m != nil {
			return ": " + words.Line(m[1])
		}
	}
	return ""
}

// statusGoFatal is the exit status after a fatal error in the Go runtime.
const statusGoFatal = 2

// OutOfMemory reports whether line is the Go runtime's fatal out-of-memory error.
func OutOfMemory(line string) bool {
	return strings.HasPrefix(line, "fatal error: ") && (strings.Contains(line, "out of memory") || strings.Contains(line, "cannot allocate memory"))
}

// oomDetail describes a kill by the kernel's OOM killer.
func oomDetail(limit int64) string {
	if limit == 0 {
		return "was killed: its host ran out of memory"
	}
	return fmt.Sprintf("was killed: out of memory at its cgroup's limit of %d MiB", limit>>20)
}

// verb returns the words that introduce a failure of kind k in a message, such as "panicked: " or "timed out: ".
func verb(k control.Kind) string {
	switch k {
	case control.KindPanic:
		return "panicked: "
	case control.KindMismatch:
		return "disagrees with the other ranks: "
	case control.KindNonFinite:
		return "got a non-finite value: "
	case control.KindLost:
		return "lost its peers: "
	case control.KindTimeout:
		return "timed out: "
	case control.KindStopped:
		return ""
	default:
		return "failed: "
	}
}
