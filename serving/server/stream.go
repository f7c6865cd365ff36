package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/serving/internal/openai"
)

// A stream is a long-running response that may be sent as server-sent events. The HTTP header is delayed until the
// first event, so that an error before that event can still set the HTTP status.
type stream struct {
	w            http.ResponseWriter
	control      *http.ResponseController
	writeTimeout time.Duration // write timeout, for clients that stop reading

	mu    sync.Mutex
	begun bool
}

// newStream returns a stream and clears the write deadline. The request must already have been read.
func newStream(w http.ResponseWriter, patience time.Duration) *stream {
	s := &stream{w: w, control: http.NewResponseController(w), writeTimeout: patience}
	s.deadline(time.Time{})
	return s
}

// deadline sets the write deadline. It has no effect on a Lambda invocation, which has no connection.
func (s *stream) deadline(t time.Time) { _ = s.control.SetWriteDeadline(t) }

// startTimeout sets the stream's write deadline to writeTimeout from now.
func (s *stream) startTimeout() { s.deadline(time.Now().Add(s.writeTimeout)) }

// send writes each argument as a server-sent event and flushes the response. Each event must be a single line. It
// is safe for concurrent use.
func (s *stream) send(all ...[]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun {
		s.begun = true
		h := s.w.Header()
		h.Set("Content-Type", "text/event-stream; charset=utf-8")
		h.Set("Cache-Control", "no-cache")
		h.Set("X-Accel-Buffering", "no") // otherwise nginx buffers the events
	}
	s.startTimeout()
	defer s.deadline(time.Time{}) // HTTP/2 resets a stream at its deadline, even between writes
	var text []byte
	for _, event := range all {
		text = fmt.Appendf(text, "data: %s\n\n", event)
	}
	_, err := s.w.Write(text)
	if err == nil {
		err = s.control.Flush()
	}
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return fmt.Errorf("the client disconnected or stopped reading: %w: %w", err, context.Canceled)
	}
	return nil
}

// fail ends the response with an error: an HTTP status if nothing has been sent yet, and otherwise an error event.
// It must be called after the last send.
func (s *stream) fail(err error) {
	if !s.begun {
		s.startTimeout()
		fail(s.w, err)
		return
	}
	if seen, ok := s.w.(*recorder); ok {
		seen.about.why = err
	}
	_ = s.send(openai.Failure(status(err), err)) // a failure only means that the client has disconnected
}
