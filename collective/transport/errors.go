package transport

import (
	"errors"
	"fmt"
	"strings"
)

// Sentinel errors for use with errors.Is. They are wrapped in a [PeerError] if the peer is known.
var (
	ErrMismatch = errors.New("ranks disagree")           // the ranks differ in order, shape, type or operation
	ErrLost     = errors.New("connection lost")          // the peer may have failed, but this is not proof
	ErrAborted  = errors.New("peer gave up")             // the peer saw a failure first and reported it
	ErrCorrupt  = errors.New("corrupt frame")            // bad checksum or framing
	ErrStale    = errors.New("stale generation")         // the peer is in a different generation
	ErrAuth     = errors.New("authentication failed")    // the peer doesn't know the job's secret
	ErrVersion  = errors.New("protocol versions differ") // the peer uses a different protocol version
	ErrClosed   = errors.New("mesh closed")              // closed by this rank without a cause
)

// A PeerError reports a failure of the connection to one peer.
type PeerError struct {
	Rank int
	Host string
	Err  error
}

func (e *PeerError) Error() string { return fmt.Sprintf("rank %d on %s: %v", e.Rank, e.Host, e.Err) }

// Unwrap returns the cause.
func (e *PeerError) Unwrap() error { return e.Err }

// A MismatchError is an [ErrMismatch] that records what each of the two ranks was doing.
type MismatchError struct {
	Self, Peer          int
	Want, Got           Tag // this rank's tag and the peer's tag
	WantBytes, GotBytes int // expected and actual frame length
}

// Is makes errors.Is(err, ErrMismatch) true.
func (e *MismatchError) Is(target error) bool { return target == ErrMismatch }

func (e *MismatchError) Error() string {
	if e.Want == e.Got {
		return fmt.Sprintf("ranks disagree: rank %d expects %d bytes, rank %d sends %d, at %+v",
			e.Self, e.WantBytes, e.Peer, e.GotBytes, e.Want)
	}
	return fmt.Sprintf("ranks disagree: rank %d is at %+v, rank %d at %+v", e.Self, e.Want, e.Peer, e.Got)
}

// An AbortError is an [ErrAborted] with the cause that the peer reported.
type AbortError struct {
	Rank  int    // rank at fault, as far as is known: it was lost, aborted, or sent a corrupt frame
	By    int    // rank that first saw the failure
	Cause string // error message from rank By
	Kind  error  // sentinel error of this package that matches the cause, or nil

	Mismatch *MismatchError // set if Kind is ErrMismatch and rank By detected the mismatch itself
}

// Is makes errors.Is(err, ErrAborted) true.
func (e *AbortError) Is(target error) bool { return target == ErrAborted }

// Unwrap returns e.Kind, so that errors.Is classifies the failure the same way on every rank.
func (e *AbortError) Unwrap() error { return e.Kind }

func (e *AbortError) Error() string {
	if e.Rank != e.By {
		return fmt.Sprintf("rank %d reports: %s", e.By, e.Cause)
	}
	return fmt.Sprintf("rank %d gave up: %s", e.Rank, e.Cause)
}

// Abort returns the error that rank self sends to its peers when it aborts because of cause. An AbortError from
// another rank is forwarded unchanged, so that a cascade of aborts never blames a healthy rank.
func Abort(self int, cause error) *AbortError {
	if told, ok := errors.AsType[*AbortError](cause); ok {
		return told
	}
	a := &AbortError{Rank: self, By: self, Cause: cause.Error()}
	for _, kind := range kinds {
		if errors.Is(cause, kind) {
			a.Kind = kind
			break
		}
	}
	if m, ok := errors.AsType[*MismatchError](cause); ok {
		a.Mismatch = m
	}
	if peer, ok := errors.AsType[*PeerError](cause); ok && (a.Kind == ErrLost || a.Kind == ErrCorrupt) {
		a.Rank = peer.Rank
	}
	if join, ok := errors.AsType[*JoinError](cause); ok && len(join.Missing) == 1 {
		a.Rank = join.Missing[0].Rank
	}
	return a
}

// kinds lists the sentinel errors that an abort can carry. The wire code is the index plus one.
var kinds = [...]error{ErrMismatch, ErrLost, ErrCorrupt, ErrStale, ErrAuth, ErrVersion, ErrClosed}

// KindCode returns the wire code for the Kind of an [AbortError], or 0 if there is none.
func KindCode(kind error) uint8 {
	for i, k := range kinds {
		if k == kind {
			return uint8(i + 1)
		}
	}
	return 0
}

// KindOf is the inverse of KindCode. It returns nil for an unknown code, which a newer peer may send.
func KindOf(code uint8) error {
	if code == 0 || int(code) > len(kinds) {
		return nil
	}
	return kinds[code-1]
}

// A JoinError reports that a [Mesh] could not be created because some peers did not connect, and lists those peers.
type JoinError struct {
	Generation uint64
	Missing    []Peer
	Err        error // why the wait ended
}

func (e *JoinError) Error() string {
	var names []string
	for _, p := range e.Missing {
		names = append(names, fmt.Sprintf("%d on %s (%s)", p.Rank, p.Host, p.Addr))
	}
	noun := "rank "
	switch {
	case len(names) == 0: // a rank of a large job knows only about its neighbors
		noun = "some ranks"
	case len(names) > 1:
		noun = "ranks "
	}
	return fmt.Sprintf("generation %d: %s%s did not join: %v", e.Generation, noun, strings.Join(names, ", "), e.Err)
}

// Unwrap returns the reason that the wait ended.
func (e *JoinError) Unwrap() error { return e.Err }
