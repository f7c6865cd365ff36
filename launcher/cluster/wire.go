package cluster

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/queue"
)

// request is what a client says: one of them, but for Queue.
type request struct {
	Status bool           `json:"status,omitempty"`
	Jobs   bool           `json:"jobs,omitempty"`
	Drain  *drainRequest  `json:"drain,omitempty"`
	Shrink *shrinkRequest `json:"shrink,omitempty"`
	Start  *startRequest  `json:"start,omitempty"`
	// Queue asks with Status for this host alone, and who has its slots or waits. Older daemons see Status.
	Queue bool `json:"queue,omitempty"`
	// Wait holds a place in the queue for as long as the connection lasts.
	Wait *queue.Ticket `json:"wait,omitempty"`
	// Stoppable says with Wait that the client ends when it is refused with ErrStopped. Older ones would queue again.
	Stoppable bool         `json:"stoppable,omitempty"`
	Stop      *stopRequest `json:"stop,omitempty"`
	// Past is a job that has ended, whose story is asked for.
	Past string `json:"past,omitempty"`
	// Runs is answered in Past too.
	Runs *runsRequest `json:"runs,omitempty"`
	// Stored asks about the detached jobs on the host's disk, and is answered in Past too.
	Stored []byte `json:"stored,omitempty"`
	// Census is a job whose processes on this host are asked for.
	Census string `json:"census,omitempty"`
	// Program is followed by a gorun that the daemon lacks.
	Program *programRequest `json:"program,omitempty"`
	End     bool            `json:"end,omitempty"`   // the job agent that was started on this connection
	Leave   bool            `json:"leave,omitempty"` // it to its host: it is not to end with the connection
}

// startRequest asks for a job agent.
type startRequest struct {
	Letter   []byte `json:"letter"` // a line, for its standard input
	Slots    int    `json:"slots"`
	Digest   string `json:"digest"`             // SHA-256 of the client's gorun, in hexadecimal
	Version  string `json:"version"`            // for people
	Platform string `json:"platform,omitempty"` // that it runs on
	Lasting  bool   `json:"lasting,omitempty"`  // it may be left; one that is to keep a job takes no slots
}

// answer is what a daemon says: one of them, but for Queue, which comes with Status. Ended comes by itself.
type answer struct {
	Refused  *refusal  `json:"refused,omitempty"`
	Bring    bool      `json:"bring,omitempty"` // it was refused for the client's gorun, which may be sent
	Status   *status   `json:"status,omitempty"`
	Queue    *accounts `json:"queue,omitempty"`
	Jobs     *jobList  `json:"jobs,omitempty"`
	Past     []byte    `json:"past,omitempty"`
	Presence *Presence `json:"presence,omitempty"`
	Started  bool      `json:"started,omitempty"` // the job agent is ready, or the place taken
	Stopped  bool      `json:"stopped,omitempty"` // the job waits no more, and won't begin
	Ended    *ended    `json:"ended,omitempty"`
}

// status is all hosts that a daemon knows, and which of them it is.
type status struct {
	Self  string     `json:"self"`
	Hosts []HostInfo `json:"hosts"`
}

// jobList is what runs on a daemon's host, as far as it fits into an answer.
type jobList struct {
	Entries []joblist.Entry `json:"entries"`
	Left    int             `json:"left,omitempty"` // that didn't fit
}

// ended is how a job agent has ended.
type ended struct {
	How    string   `json:"how"`              // "status 1", "signal 9"; "" for status 0
	Stderr []string `json:"stderr,omitempty"` // its last words
}

// err is nil for an end that was to be expected.
func (e ended) err(host string) error {
	if e.How == "" {
		return nil
	}
	return fmt.Errorf("%w on host %s ended with %s%s", ErrChild, host, e.How, lastWords(e.Stderr))
}

func lastWords(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return ": " + strings.Join(lines, " | ")
}

// refusal is an error on its way to the client. Its kind says which of this package's.
type refusal struct {
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// kinds are the errors that have a name on the wire.
var kinds = map[string]error{"version": ErrVersion, "slots": ErrSlots, "child": ErrChild, "usage": ErrUsage, "stopped": ErrStopped}

func refuse(err error) answer {
	for kind, cause := range kinds {
		if errors.Is(err, cause) {
			return answer{Refused: &refusal{Kind: kind, Text: err.Error()}}
		}
	}
	return answer{Refused: &refusal{Text: err.Error()}}
}

// told is an error in its own words, of a cause that callers branch on.
type told struct {
	cause error
	text  string
}

func (t told) Error() string { return t.text }
func (t told) Unwrap() error { return t.cause }

// usage is an ErrUsage that doesn't say so.
func usage(format string, args ...any) error {
	return told{cause: ErrUsage, text: fmt.Sprintf(format, args...)}
}

func (r refusal) err() error {
	cause, known := kinds[r.Kind]
	if !known {
		cause = ErrChild
	}
	return told{cause: cause, text: r.Text}
}
