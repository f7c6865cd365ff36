package journal

import (
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// Note logs an informational message.
func (o *Output) Note(line string) { o.Log.Info().Msg(line) }

// Warn logs a problem that the job survives.
func (o *Output) Warn(line string) { o.Log.Warn().Msg(line) }

// Tell logs a message from the job's state machine. The host, rank and generation (period with a fixed set of
// ranks) that the message concerns become structured log fields.
func (o *Output) Tell(n job.Note) {
	e := o.Log.Info()
	if n.Trouble {
		e = o.Log.Warn()
	}
	if n.Generation > 0 {
		e.Uint64("generation", n.Generation)
	}
	if n.Host != "" {
		e.Str("host", n.Host)
	}
	if n.Rank >= 0 {
		e.Int("rank", n.Rank)
	}
	e.Msg(n.Line)
}

// ownLines is the writer behind Output.Log. It drops a line if 256 others are already queued for the terminal.
type ownLines struct{ *Output }

// Write queues one line.
func (o ownLines) Write(line []byte) (int, error) {
	o.remember(control.FromGorun, -1, line)
	if !o.manner.Quiet {
		select {
		case o.notes <- string(line):
		default:
		}
	}
	return len(line), nil
}
