package cluster

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/queue"
)

// A request is a message from a client to a daemon. Normally only one field is set, which selects the operation.
// The fields Queue and Stoppable instead modify Status and Wait.
type request struct {
	Status bool           `json:"status,omitempty"`
	Jobs   bool           `json:"jobs,omitempty"`
	Drain  *drainRequest  `json:"drain,omitempty"`
	Shrink *shrinkRequest `json:"shrink,omitempty"`
	Start  *startRequest  `json:"start,omitempty"`
	// Queue, sent with Status, requests the status of only this host, together with its slot usage and queued jobs.
	// Older daemons see just Status.
	Queue bool `json:"queue,omitempty"`
	// Wait holds a place in the queue for as long as the connection lasts.
	Wait *queue.Ticket `json:"wait,omitempty"`
	// Stoppable, sent with Wait, means that the client exits on ErrStopped. Older clients would queue again.
	Stoppable bool         `json:"stoppable,omitempty"`
	Stop      *stopRequest `json:"stop,omitempty"`
	// Past requests the event log of the given finished job.
	Past string `json:"past,omitempty"`
	// Runs requests recorded runs. The response is in its Past field.
	Runs *runsRequest `json:"runs,omitempty"`
	// Stored is an encoded query about the detached jobs on the host's disk. The daemon returns the answer in
	// response.Past.
	Stored []byte `json:"stored,omitempty"`
	// Census requests the number of coordinator processes and slots that the given job has on this host.
	Census string `json:"census,omitempty"`
	// Program announces the upload of a gorun binary that the daemon lacks.
	Program *programRequest `json:"program,omitempty"`
	End     bool            `json:"end,omitempty"`   // stop the job agent that was started on this connection
	Leave   bool            `json:"leave,omitempty"` // detach that job agent, so that it outlives the connection
}

// A startRequest asks a daemon to start a job agent.
type startRequest struct {
	Letter   []byte `json:"letter"` // configuration: one line for the job agent's standard input
	Slots    int    `json:"slots"`
	Digest   string `json:"digest"`             // SHA-256 of the client's gorun, in hexadecimal
	Version  string `json:"version"`            // for display
	Platform string `json:"platform,omitempty"` // GOOS/GOARCH of the client's gorun
	Lasting  bool   `json:"lasting,omitempty"`  // the job agent may be detached; coordinators take no slots
}

// A response is a message from a daemon. Normally only one field is set, but Queue is sent together with Status.
// The daemon sends Ended unprompted, when a job agent exits.
type response struct {
	Refused  *refusal  `json:"refused,omitempty"`
	Bring    bool      `json:"bring,omitempty"` // refused because the daemon lacks the client's binary, which the client may upload
	Status   *status   `json:"status,omitempty"`
	Queue    *accounts `json:"queue,omitempty"`
	Jobs     *jobList  `json:"jobs,omitempty"`
	Past     []byte    `json:"past,omitempty"`
	Presence *Presence `json:"presence,omitempty"`
	Started  bool      `json:"started,omitempty"` // the job agent is ready, or the ticket was accepted
	Stopped  bool      `json:"stopped,omitempty"` // the job has left the queue and will not start
	Ended    *exitInfo `json:"ended,omitempty"`
}

// status holds all hosts that a daemon knows, and the name of its own host.
type status struct {
	Self  string     `json:"self"`
	Hosts []HostInfo `json:"hosts"`
}

// jobList holds as many of a host's jobs as fit in a response.
type jobList struct {
	Entries []joblist.Entry `json:"entries"`
	Left    int             `json:"left,omitempty"` // number of jobs that didn't fit
}

// exitInfo describes how a job agent exited.
type exitInfo struct {
	How    string   `json:"how"`              // "status 1", "signal 9"; "" for status 0
	Stderr []string `json:"stderr,omitempty"` // last lines of standard error
}

// err returns nil if the job agent exited with status 0.
func (e exitInfo) err(host string) error {
	if e.How == "" {
		return nil
	}
	return fmt.Errorf("%w on host %s ended with %s%s", ErrChild, host, e.How, formatStderr(e.Stderr))
}

func formatStderr(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return ": " + strings.Join(lines, " | ")
}

// A refusal is an error as a daemon sends it to a client. Kind identifies the sentinel error that it wraps, such as
// ErrSlots.
type refusal struct {
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// kinds maps wire names to sentinel errors.
var kinds = map[string]error{"version": ErrVersion, "slots": ErrSlots, "child": ErrChild, "usage": ErrUsage, "stopped": ErrStopped}

func refuse(err error) response {
	for kind, cause := range kinds {
		if errors.Is(err, cause) {
			return response{Refused: &refusal{Kind: kind, Text: err.Error()}}
		}
	}
	return response{Refused: &refusal{Text: err.Error()}}
}

// A messageError wraps a sentinel error without including the sentinel's text.
type messageError struct {
	cause error
	text  string
}

func (t messageError) Error() string { return t.text }
func (t messageError) Unwrap() error { return t.cause }

// usage returns an error that wraps ErrUsage but shows only the formatted message.
func usage(format string, args ...any) error {
	return messageError{cause: ErrUsage, text: fmt.Sprintf(format, args...)}
}

func (r refusal) err() error {
	cause, known := kinds[r.Kind]
	if !known {
		cause = ErrChild
	}
	return messageError{cause: cause, text: r.Text}
}
