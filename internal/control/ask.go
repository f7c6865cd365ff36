package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/awake"
)

var _ rendezvous.Store = (*Client)(nil)

// tell sends one message to the launcher and waits until it has been handled, for at most ackTimeout.
func (c *Client) tell(ctx context.Context, subject string, v any) error {
	ctx, cancel := c.withAckTimeout(ctx)
	defer cancel()
	return c.post(ctx, subject, v)
}

// post sends one message and waits until the launcher's Hub has handled it. The message is handled exactly once,
// even across reconnects.
func (c *Client) post(ctx context.Context, subject string, v any) error {
	// Flush earlier step reports, so that they arrive before this message.
	if err := c.reports.drain(ctx); err != nil {
		return c.wrapSendError(subject, err)
	}
	body, err := encode(v)
	if err != nil {
		return err
	}
	select {
	case <-c.turn:
		defer func() { c.turn <- struct{}{} }()
	case <-ctx.Done():
		return c.wrapSendError(subject, context.Cause(ctx))
	}
	c.seq++
	data, err := encode(envelope{From: c.from, Seq: c.seq, Body: body})
	if err != nil {
		return err
	}
	if _, err := c.request(ctx, subject, data, responseTimeout); err != nil {
		return c.wrapSendError(subject, err)
	}
	return nil
}

func (c *Client) wrapSendError(subject string, err error) error {
	return fmt.Errorf("sending to the launcher at %s (%s): %w", c.env.Broker, subject, err)
}

// withAckTimeout returns a context that limits the wait for an acknowledgment. The limit starts again while the client
// waits for a silent broker.
func (c *Client) withAckTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	extended := c.watchExtensions()
	go func() { // ends with ctx
		for ctx.Err() == nil {
			period, stop := awake.WithTimeoutCause(ctx, ackTimeout, errNoAck)
			<-period.Done()
			stop()
			if !extended() {
				cancel(errNoAck)
			}
		}
	}()
	return ctx, func() { cancel(context.Canceled) }
}

var errNoAck = errors.New("control: no acknowledgement in time")

// request retries a request until it gets a response other than "busy", and decodes the response.
func (c *Client) request(ctx context.Context, subject string, body []byte, within time.Duration) (reply, error) {
	for try := 1; ; try++ {
		data, err := c.ask(ctx, subject, body, within)
		if err != nil {
			return reply{}, err
		}
		var r reply
		if data, err = decompress(data); err == nil {
			r, err = decode[reply](data)
		}
		if err != nil {
			return reply{}, fmt.Errorf("control: response from the launcher: %w", err)
		}
		if r.Code != codeBusy {
			return r, r.err()
		}
		if err := retry.Sleep(ctx, backoff(try)); err != nil {
			return reply{}, err
		}
	}
}

// ask resends body until a response arrives, ctx is done or the broker is permanently gone. An attempt is canceled
// when the connection breaks, because its response can no longer arrive.
func (c *Client) ask(ctx context.Context, subject string, body []byte, within time.Duration) ([]byte, error) {
	for try := 1; ; try++ {
		data, err := c.attempt(ctx, subject, body, within)
		switch {
		case err == nil:
			return data, nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case c.link.life.Err() != nil:
			return nil, c.link.err()
		case errors.Is(err, nats.ErrMaxPayload):
			return nil, fmt.Errorf("control: message of %d bytes: %w", len(body), err)
		}
		// The broker is unreachable, or no hub serves the job yet.
		if err := c.backoffUntilUp(ctx, try); err != nil {
			return nil, err
		}
	}
}

func (c *Client) attempt(ctx context.Context, subject string, body []byte, within time.Duration) ([]byte, error) {
	m, err := c.once(ctx, subject, body, within)
	if err != nil {
		return nil, err
	}
	return fullResponse(m, func(subject string, body []byte) (*nats.Msg, error) {
		return c.once(ctx, subject, body, responseTimeout)
	})
}

// once sends a request without retrying, and returns the response.
func (c *Client) once(ctx context.Context, subject string, body []byte, within time.Duration) (*nats.Msg, error) {
	return c.exchange(ctx, &nats.Msg{Subject: c.prefix + subject, Data: body}, within)
}

// exchange sends m and waits for the response. It gives up early if the connection breaks or another coordinator
// replica becomes the leader.
func (c *Client) exchange(ctx context.Context, m *nats.Msg, within time.Duration) (*nats.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	stop := context.AfterFunc(c.link.current(), cancel)
	defer stop()
	answered := make(chan struct{})
	defer close(answered)
	go func(over <-chan struct{}) { // exits when the attempt ends
		select {
		case <-over:
			cancel()
		case <-answered:
		}
	}(c.leader.over())
	return c.nc.RequestMsgWithContext(ctx, m)
}

// backoffUntilUp waits for the retry backoff, or until the connection is restored if that happens first.
func (c *Client) backoffUntilUp(ctx context.Context, try int) error {
	select {
	case <-c.link.reconnected():
		return nil
	case <-time.After(backoff(try)):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-c.link.life.Done():
		return c.link.err()
	}
}

// backoff returns the delay before the next attempt, given the number of attempts so far.
func backoff(tries int) time.Duration {
	return retry.Backoff{First: minBackoff, Max: maxBackoff}.Delay(tries + 1)
}
