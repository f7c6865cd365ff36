package job

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Cause is the first thing that went wrong. What followed from it is not told.
type Cause struct {
	Rank   int          `json:"rank"` // -1 where no rank is to blame
	Host   string       `json:"host"`
	Kind   control.Kind `json:"kind"`
	Detail string       `json:"detail"`
	Step   int          `json:"step"`
	Times  int          `json:"times,omitempty"` // in a row, at this step; where that ended the job
	PID    int          `json:"pid,omitempty"`
	Stderr []string     `json:"stderr,omitempty"` // the last lines of it

	member string
}

// namesStep finds a step in what a rank has said.
var namesStep = regexp.MustCompile(`\bstep \d`)

// advises finds an error that may end in advice. The step follows it in brackets, so that it doesn't read as advice.
var advises = regexp.MustCompile(`^failed: .*: `)

// String is the cause as a clause for people: who, and what.
func (c Cause) String() string {
	var b strings.Builder
	switch {
	case c.Rank >= 0 && c.PID > 0:
		fmt.Fprintf(&b, "rank %d (host %s, pid %d) ", c.Rank, c.Host, c.PID)
	case c.Rank >= 0:
		fmt.Fprintf(&b, "rank %d (host %s) ", c.Rank, c.Host)
	}
	switch {
	case c.Times > 0 && c.Step > 0:
		fmt.Fprintf(&b, "failed %d times at step %d: %s", c.Times, c.Step, c.Detail)
	case c.Times > 0:
		fmt.Fprintf(&b, "failed %d times before its first step: %s", c.Times, c.Detail)
	case c.Step <= 0 || namesStep.MatchString(c.Detail):
		b.WriteString(c.Detail)
	case advises.MatchString(c.Detail):
		fmt.Fprintf(&b, "%s (at step %d)", c.Detail, c.Step)
	default:
		fmt.Fprintf(&b, "%s at step %d", c.Detail, c.Step)
	}
	return b.String()
}

// deterministic says whether starting the rank anew would end the same way.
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
	return false
}

// causeOf says what a rank's end, or its own word before it, means. Steps is how many the
// job has done: ranks do them together, and the last reports of one that dies are lost.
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
		cause.Kind, cause.Detail = control.KindMemory, starved(c.end.Limit)
	case c.end.Signal != 0:
		cause.Kind, cause.Detail = control.KindSignal, "was ended by "+words.Signal(c.end.Signal)
	case c.end.Status == 0 && c.registered:
		cause.Kind, cause.Detail = control.KindNoFinish, "ended with status 0 before its training function had returned, "+
			"or without calling job.Close of package dist: what it trained is not counted"
		return cause, control.StatusDisagree
	case c.end.Status == 0:
		cause.Kind, cause.Detail = control.KindNoFinish, "ended with status 0 without having called worker.Run: nothing was trained; pass --gang if it isn't meant to"
		return cause, control.StatusDisagree
	default:
		cause.Kind, cause.Detail = control.KindExit, fmt.Sprintf("exited with status %d", c.end.Status)+raised(c.tail.Lines)
		if c.end.Status == 1 && c.tail.Raised != "" && raised(c.tail.Lines) == "" { // other lines have followed it
			cause.Detail += ": " + words.Line(c.tail.Raised)
		}
	}
	return cause, c.end.Status
}

// exception is the line with which a traceback of Python ends. torch puts the rank before it.
var exception = regexp.MustCompile(`^(?:\[rank\d+\]: )*([\w.]+(?:Error|Exception): .+)`)

// raised is the last exception that a rank has written, to follow its status; "" for none.
func raised(stderr []string) string {
	for _, line := range slices.Backward(stderr) {
		if m := exception.FindStringSubmatch(line); m != nil {
			return ": " + words.Line(m[1])
		}
	}
	return ""
}

// statusGoFatal is the exit status after a fatal error of Go's runtime.
const statusGoFatal = 2

// OutOfMemory reports whether a line is the fatal error with which Go's runtime runs out of memory.
func OutOfMemory(line string) bool {
	return strings.HasPrefix(line, "fatal error: ") && (strings.Contains(line, "out of memory") || strings.Contains(line, "cannot allocate memory"))
}

// starved says why a rank was killed for memory.
func starved(limit int64) string {
	if limit == 0 {
		return "was killed for memory: its host has none left"
	}
	return fmt.Sprintf("was killed for memory: the limit of its cgroup is %d MiB", limit>>20)
}

// verb begins the clause about a rank that told its failure itself.
func verb(k control.Kind) string {
	switch k {
	case control.KindPanic:
		return "panicked: "
	case control.KindMismatch:
		return "is at odds with the others: "
	case control.KindNonFinite:
		return "met a value that is not finite: "
	case control.KindLost:
		return "lost its peers: "
	case control.KindTimeout:
		return "ran out of time: "
	case control.KindStopped:
		return ""
	default:
		return "failed: "
	}
}
