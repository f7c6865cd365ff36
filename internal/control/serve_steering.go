package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// maxVisits is the maximum number of pending requests from CLI commands.
const maxVisits = 1 << 10

// ErrLater means that a request cannot be decided yet. The CLI command retries it for a few seconds.
var ErrLater = errors.New("try again")

// Steering holds the launcher's handlers for requests from CLI commands, which read a running job's output or
// events, stop it, resize it or drain a host. Log and Events are long polls: they may block for the request's Hold
// duration, or until ctx is done.
type Steering struct {
	Log    func(ctx context.Context, q LogRequest) LogReply
	Events func(ctx context.Context, q EventsRequest) EventsReply
	Stop   func(q StopRequest) (StopReply, error) // ErrElsewhere makes the client retry
	Resize func(q ResizeRequest) (ResizeReply, error)
	Drain  func(q DrainRequest) (DrainReply, error)
	Leave  func(follower string)
}

// steeringReply is the response to a request from a CLI command.
type steeringReply struct {
	Code  code            `json:"code,omitempty"`
	Error string          `json:"error,omitempty"`
	Body  json.RawMessage `json:"body,omitempty"`
}

// ServeSteering serves requests from CLI commands until Close. Requests that are pending at that point are told
// that the job is over.
func (h *Hub) ServeSteering(s Steering) error {
	held := make(chan struct{}, maxVisits)
	err := errors.Join(
		h.serve(subjectLog, steeringHandler(h, held, func(ctx context.Context, q LogRequest) (LogReply, error) {
			q.Hold = min(q.Hold, h.poll)
			return s.Log(ctx, q), nil
		})),
		h.serve(subjectEvents, steeringHandler(h, held, func(ctx context.Context, q EventsRequest) (EventsReply, error) {
			q.Hold = min(q.Hold, h.poll)
			return s.Events(ctx, q), nil
		})),
		h.serve(subjectLeave, func(m *nats.Msg) {
			if q, err := decode[leaveRequest](m.Data); err == nil {
				s.Leave(q.Follower)
			}
		}),
		h.serve(subjectStop, steeringHandler(h, held, func(_ context.Context, q StopRequest) (StopReply, error) { return s.Stop(q) })),
		h.serve(subjectResize, steeringHandler(h, held, func(_ context.Context, q ResizeRequest) (ResizeReply, error) { return s.Resize(q) })),
		h.serve(subjectDrain, steeringHandler(h, held, func(_ context.Context, q DrainRequest) (DrainReply, error) { return s.Drain(q) })),
	)
	if err == nil {
		err = h.nc.FlushTimeout(5 * time.Second)
	}
	if err != nil {
		return fmt.Errorf("control: serving commands: %w", err)
	}
	return nil
}

// steeringHandler returns a message handler that runs f in a new goroutine for each request. Close waits for these
// goroutines. Only the leader responds, because other hubs may have numbered the log lines in a different order.
func steeringHandler[Q, R any](h *Hub, held chan struct{}, f func(context.Context, Q) (R, error)) func(*nats.Msg) {
	return func(m *nats.Msg) {
		if !h.leads(m) {
			return
		}
		q, err := decode[Q](m.Data)
		if err != nil {
			h.respond(m, steeringReply{Code: codeBad, Error: err.Error()})
			return
		}
		select {
		case held <- struct{}{}:
		default:
			h.respond(m, steeringReply{Code: codeBusy, Error: fmt.Sprintf("%d requests are already pending", maxVisits)})
			return
		}
		h.joined.Go(func() {
			defer func() { <-held }()
			r, err := f(h.ctx, q)
			var body []byte
			if err == nil {
				body, err = encodeWithin(r, maxAnswer)
			}
			switch {
			case errors.Is(err, ErrElsewhere), errors.Is(err, ErrLater):
				h.respond(m, steeringReply{Code: codeBusy, Error: err.Error()})
			case err != nil:
				h.respond(m, steeringReply{Code: codeBad, Error: err.Error()})
			default:
				h.respond(m, steeringReply{Body: body})
			}
		})
	}
}
