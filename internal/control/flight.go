package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
)

// A Flight is a rank's flight record: its most recent collective operations and timing spans. Times are in seconds
// since the rank's process started.
type Flight struct {
	Head       FlightHead        `json:"head"`
	Operations []FlightOperation `json:"operations"`
	Spans      []FlightSpan      `json:"spans"`
}

// FlightHead is the header of a flight record (see [Flight]). It identifies the rank, and says why the record was
// captured.
type FlightHead struct {
	Job        string  `json:"job"`
	T          float64 `json:"t"` // Unix seconds
	Rank       int     `json:"rank"`
	Size       int     `json:"size"`
	Generation uint64  `json:"generation"`
	Member     string  `json:"member"`
	Host       string  `json:"host"`
	PID        int     `json:"pid"`
	Age        float64 `json:"age,omitempty"` // process age at T, in seconds; older releases omit it
	Steps      int     `json:"steps"`         // completed steps
	Why        string  `json:"why"`
}

// FlightOperation is one collective operation.
type FlightOperation struct {
	Operation  string   `json:"operation"`
	Name       string   `json:"name,omitempty"`
	Type       string   `json:"type,omitempty"`
	Bytes      int64    `json:"bytes"`
	Group      uint64   `json:"group,omitempty"`
	Lane       int      `json:"lane"`
	Seq        uint32   `json:"seq"`
	Step       int      `json:"step"`
	Generation uint64   `json:"generation"`
	Begun      float64  `json:"begun"`
	Ended      *float64 `json:"ended"` // null if the operation failed or has not completed
}

// A FlightSpan is the time span of a step, or of a phase within a step such as compute or wait.
type FlightSpan struct {
	Part  string  `json:"part,omitempty"` // "" for a whole step
	Step  int     `json:"step,omitempty"` // step number, from 1; only for a whole step
	Begun float64 `json:"begun"`
	Ended float64 `json:"ended"`
}

// File name suffixes of a saved flight record. FlightFile holds the [FlightHead] and the collective operations, and
// SpansFile holds the timing spans. Both files have one JSON object per line.
const (
	FlightFile = ".jsonl"
	SpansFile  = ".spans"
)

// ServeFlight responds to requests for this rank's flight record (its recent collective operations). The callback
// take captures the record, and may be called from any goroutine. If it returns nil, no response is sent.
//
// All ranks capture their records concurrently, so that the records cover the same moment. Each rank holds its
// record until it is fetched, because sending many records together would overflow a connection.
func (c *Client) ServeFlight(take func() *Flight) error {
	long := &longAnswers{subject: subjectLong + nuid.Next(), held: map[string]longAnswer{}}
	_, piece := c.nc.Subscribe(c.prefix+long.subject, long.piece)
	_, asked := c.nc.Subscribe(c.prefix+subjectFlight, func(m *nats.Msg) {
		f := take()
		if f == nil {
			return
		}
		if data, err := encodeWithin(f, maxAnswer); err == nil {
			_ = m.RespondMsg(long.hold(data, time.Now())) // the Visitor's caller reports missing ranks
		}
	})
	if err := errors.Join(piece, asked); err != nil {
		return fmt.Errorf("control: listening for flight record requests: %w", err)
	}
	return nil
}

// Flights collects the flight records (recent collective operations) of all ranks. It waits until the given number
// of ranks have responded or the given timeout expires. Ranks that run an older release of gorun don't respond. A
// rank that exits before its record is fetched is omitted.
func (v *Visitor) Flights(ctx context.Context, ranks int, within time.Duration) ([]Flight, error) {
	inbox := v.nc.NewInbox()
	sub, err := v.nc.SubscribeSync(inbox)
	if err == nil {
		defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed
		err = v.nc.PublishRequest(v.prefix+subjectFlight, inbox, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("control: requesting flight records: %w", err)
	}
	waiting, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var answers []*nats.Msg
	for len(answers) < ranks {
		m, err := sub.NextMsgWithContext(waiting)
		if err != nil {
			break // no rank is listening, or the wait timed out
		}
		answers = append(answers, m)
	}
	var all []Flight
	for _, m := range answers {
		data, err := fullResponse(m, func(subject string, body []byte) (*nats.Msg, error) { return v.once(ctx, subject, body, within) })
		if err != nil {
			continue
		}
		if f, err := decode[Flight](data); err == nil {
			all = append(all, f)
		}
	}
	return all, context.Cause(ctx)
}
