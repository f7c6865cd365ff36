package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
)

// Flight is what a rank did last. Its times are seconds since the rank's process began.
type Flight struct {
	Head       FlightHead        `json:"head"`
	Operations []FlightOperation `json:"operations"`
	Spans      []FlightSpan      `json:"spans"`
}

// FlightHead says whose a flight record is, and why it was taken.
type FlightHead struct {
	Job        string  `json:"job"`
	T          float64 `json:"t"` // Unix seconds
	Rank       int     `json:"rank"`
	Size       int     `json:"size"`
	Generation uint64  `json:"generation"`
	Member     string  `json:"member"`
	Host       string  `json:"host"`
	PID        int     `json:"pid"`
	Age        float64 `json:"age,omitempty"` // of the process at T, in seconds; older releases don't tell it
	Steps      int     `json:"steps"`         // done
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
	Ended      *float64 `json:"ended"` // null where it has not ended, or failed
}

// FlightSpan is a step, or a part of one such as compute or wait.
type FlightSpan struct {
	Part  string  `json:"part,omitempty"` // "" for a whole step
	Step  int     `json:"step,omitempty"` // of a whole step, from 1
	Begun float64 `json:"begun"`
	Ended float64 `json:"ended"`
}

// Endings of the two files of a flight record: its head and operations, and its spans. Each has an object a line.
const (
	FlightFile = ".jsonl"
	SpansFile  = ".spans"
)

// ServeFlight answers visitors with what take returns, or not at all where that is nil. Any goroutine may call take.
//
// All ranks take their records at once, so that these cover the same moment. Each holds its own until it is
// fetched, because the records of many ranks together would overflow a connection.
func (c *Client) ServeFlight(take func() *Flight) error {
	long := &longAnswers{subject: subjectLong + nuid.Next(), held: map[string]longAnswer{}}
	_, piece := c.nc.Subscribe(c.prefix+long.subject, long.piece)
	_, asked := c.nc.Subscribe(c.prefix+subjectFlight, func(m *nats.Msg) {
		f := take()
		if f == nil {
			return
		}
		if data, err := encodeWithin(f, maxAnswer); err == nil {
			_ = m.RespondMsg(long.hold(data, time.Now())) // the visitor says who is missing
		}
	})
	if err := errors.Join(piece, asked); err != nil {
		return fmt.Errorf("control: listening for questions about flight records: %w", err)
	}
	return nil
}

// Flights asks all ranks what they did last. It waits until so many have answered, or for so long.
// Ranks of older releases don't answer. A rank that ends before its record is fetched is left out.
func (v *Visitor) Flights(ctx context.Context, ranks int, within time.Duration) ([]Flight, error) {
	inbox := v.nc.NewInbox()
	sub, err := v.nc.SubscribeSync(inbox)
	if err == nil {
		defer func() { _ = sub.Unsubscribe() }() // fails only where the connection is closed
		err = v.nc.PublishRequest(v.prefix+subjectFlight, inbox, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("control: asking for flight records: %w", err)
	}
	waiting, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var answers []*nats.Msg
	for len(answers) < ranks {
		m, err := sub.NextMsgWithContext(waiting)
		if err != nil {
			break // nobody listens, or the time is over
		}
		answers = append(answers, m)
	}
	var all []Flight
	for _, m := range answers {
		data, err := whole(m, func(subject string, body []byte) (*nats.Msg, error) { return v.once(ctx, subject, body, within) })
		if err != nil {
			continue
		}
		if f, err := decode[Flight](data); err == nil {
			all = append(all, f)
		}
	}
	return all, context.Cause(ctx)
}
