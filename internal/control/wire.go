package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// The NATS subjects of a job, after the prefix "gorun.JOB.":
//
//	up.register up.fail up.finish up.saved up.say   an envelope, acknowledged once it is handled
//	up.report                                       a batch of a rank's Reports; the response is a Receipt
//	up.pulse                                        a heartbeat (Pulse); no response
//	up.current                                      requests the current generation from the leader
//	news                                            an envelope from a host's agent
//	watch    long poll for a generation after a given one; the response may be empty
//	commit   a generation and its predecessor; acknowledged once it is committed
//	command  the launcher's order, broadcast to all subscribers
//	order    requests the current order
//	ps       requests the state of the job
//	flight   requests flight records; each rank responds with the location of its record
//	turn     announces that another hub has become the leader
//	keepers  requests the job's coordinator replicas
//	begun    requests the hosts that the job still needs before it can start
//	log      requests the job's output lines after a position
//	events   requests the job's events after a position
//	stop     asks the job to stop; acknowledged by the launcher
//	resize   asks the job to change its number of ranks; acknowledged by the launcher
//	leave    the name of a follower that has stopped polling; no response
//	orders   long poll for a host's orders after the last one received; the response may be empty
//	file     requests a piece of a file by digest and offset
//	long.HUB like file, for an oversized response that the hub holds
//	again.ID asks a rank to resend all reports that it retains
const (
	subjectRegister = "up.register"
	subjectReport   = "up.report"
	subjectPulse    = "up.pulse"
	subjectFail     = "up.fail"
	subjectFinish   = "up.finish"
	subjectSaved    = "up.saved"
	subjectStranded = "up.stranded"
	subjectSay      = "up.say"
	subjectCurrent  = "up.current"
	subjectUp       = "up.*"
	subjectWatch    = "watch"
	subjectCommit   = "commit"
	subjectCommand  = "command"
	subjectOrder    = "order"
	subjectPS       = "ps"
	subjectFlight   = "flight"
	subjectBegun    = "begun"
	subjectKeepers  = "keepers"
	subjectTurn     = "turn"
	subjectLease    = "lease"
	subjectLog      = "log"
	subjectEvents   = "events"
	subjectStop     = "stop"
	subjectResize   = "resize"
	subjectDrain    = "drain"
	subjectLeave    = "leave"
	subjectOrders   = "orders"
	subjectFile     = "file"
	subjectNews     = "news"
	subjectAgain    = "again."
	subjectLong     = "long."
)

// MaxMessage is the maximum message size in bytes that the broker accepts. Longer responses are fetched in pieces.
const MaxMessage = 1 << 20

// maxText is the maximum length in bytes of a line or detail. Longer text is truncated, so that a failure with a
// long stack trace can still be reported.
const maxText = 64 << 10

// Errors that callers can test for.
var (
	// ErrAuth means that the control plane refused the job's secret.
	ErrAuth = errors.New("control: the job's secret was refused")
	// ErrLost means that the control plane is permanently gone, or that it has ended the job.
	ErrLost = errors.New("control: the job cannot continue")
	// ErrDisagree means that a job without a launcher has ended because its ranks disagree.
	ErrDisagree = errors.New("control: ranks disagree")
	// ErrClosed means that this side has closed the connection.
	ErrClosed = errors.New("control: connection is closed")
)

// An envelope wraps a message that must be handled exactly once. The sender retries until it gets a response, and
// the receiver uses From and Seq to detect duplicates.
type envelope struct {
	From string          `json:"from"`
	Seq  uint64          `json:"seq"`
	Body json.RawMessage `json:"body"`
}

// A reply is the response to a request. The zero value is a plain acknowledgment.
type reply struct {
	Code       code                   `json:"code,omitempty"`
	Error      string                 `json:"error,omitempty"`
	Generation *rendezvous.Generation `json:"generation,omitempty"` // the response to a watchRequest without Has
	Delta      *rendezvous.Delta      `json:"delta,omitempty"`      // the response to one with Has
}

// code classifies an error so that the client can branch on it.
type code string

const (
	codeBad      code = "bad"      // the request is invalid; don't retry
	codeConflict code = "conflict" // rendezvous.ErrConflict
	codeOver     code = "over"     // the job has ended
	codeDisagree code = "disagree" // the job has ended because its ranks disagree
	codeBusy     code = "busy"     // retry later
)

// err returns the error that r carries, if any.
func (r reply) err() error {
	switch r.Code {
	case "":
		return nil
	case codeConflict:
		return fmt.Errorf("%w (%s)", rendezvous.ErrConflict, r.Error)
	case codeOver:
		return fmt.Errorf("%w: %s", ErrLost, r.Error)
	case codeDisagree:
		return fmt.Errorf("%w: %s", ErrDisagree, r.Error)
	default:
		return errors.New("control: " + r.Error)
	}
}

func replyError(err error) reply {
	switch {
	case err == nil:
		return reply{}
	case errors.Is(err, rendezvous.ErrConflict):
		return reply{Code: codeConflict, Error: err.Error()}
	default:
		return reply{Code: codeBad, Error: err.Error()}
	}
}

type watchRequest struct {
	After uint64 `json:"after"`
	// Has is the ID of the generation that the client has, or 0. Clients of 0.2.0 and earlier omit it.
	Has *uint64 `json:"has,omitempty"`
}

type commitRequest struct {
	Prev uint64                `json:"prev"`
	Next rendezvous.Generation `json:"next"`
}

type sayRequest struct {
	Member string `json:"member"`
	Line   string `json:"line"`
}

// An order is the launcher's latest [Command] to the ranks, with a sequence number. Seq increases with each
// command, so that clients can ignore duplicates.
type order struct {
	Seq     uint64  `json:"seq"`
	Command Command `json:"command"`
}

// decode decodes one message. It rejects oversized data without parsing it.
func decode[T any](data []byte) (v T, err error) {
	if len(data) > maxAnswer {
		return v, fmt.Errorf("message of %d bytes exceeds the limit of %d", len(data), maxAnswer)
	}
	if err := json.Unmarshal(data, &v); err != nil {
		return v, fmt.Errorf("malformed message: %w", err)
	}
	return v, nil
}

// encode encodes one request. All request types can be marshaled, so it fails only if the result is too large.
func encode(v any) ([]byte, error) { return encodeWithin(v, MaxMessage) }

func encodeWithin(v any, most int) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("control: %w", err)
	}
	if len(data) > most {
		return nil, fmt.Errorf("control: message of %d bytes exceeds the limit of %d", len(data), most)
	}
	return data, nil
}

// cut truncates text from a user's program to maxText bytes.
func cut(s string) string {
	if len(s) <= maxText {
		return s
	}
	return strings.ToValidUTF8(s[:maxText], "") + "…"
}

// cutAll truncates texts to a total of maxText bytes.
func cutAll(texts []string) []string {
	left := maxText
	for i, s := range texts {
		left -= len(s)
		if left < 0 {
			return append(slices.Clone(texts[:i]), "…")
		}
	}
	return texts
}

// prefix returns the subject prefix for a job.
func prefix(job string) (string, error) {
	ok := job != "" && len(job) <= 64
	for _, c := range []byte(job) {
		ok = ok && (c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '_')
	}
	if !ok {
		return "", fmt.Errorf("control: job ID %q: want 1 to 64 letters, digits, - or _", job)
	}
	return "gorun." + job + ".", nil
}

// checkMember returns an error if the ID, host, address or slot with which a worker registers is invalid.
func checkMember(m rendezvous.Member) error {
	switch {
	case m.ID == "" || len(m.ID) > 256:
		return fmt.Errorf("member ID %q: want 1 to 256 bytes", cut(m.ID))
	case len(m.Host) > 256 || len(m.Addr) > 256:
		return fmt.Errorf("member %q: host and address are limited to 256 bytes each", m.ID)
	case m.Slot < 0:
		return fmt.Errorf("member %q: slot %d is negative", m.ID, m.Slot)
	}
	return nil
}
