package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/openai"
)

// stream is an answer that may take long, and that may be streamed as server-sent events. Its
// header goes with the first event, so that what fails earlier has a status of its own.
type stream struct {
	w        http.ResponseWriter
	control  *http.ResponseController
	patience time.Duration // with a client that doesn't read

	mu    sync.Mutex
	begun bool
}

// newStream lifts the deadline of writing, for a request that has been read.
func newStream(w http.ResponseWriter, patience time.Duration) *stream {
	s := &stream{w: w, control: http.NewResponseController(w), patience: patience}
	s.deadline(time.Time{})
	return s
}

// deadline bounds writing. An invocation of Lambda has no connection, and so none.
func (s *stream) deadline(t time.Time) { _ = s.control.SetWriteDeadline(t) }

// hurry bounds what is written from now on.
func (s *stream) hurry() { s.deadline(time.Now().Add(s.patience)) }

// send writes events, each of one line. Any number of goroutines may call it.
func (s *stream) send(all ...[]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun {
		s.begun = true
		h := s.w.Header()
		h.Set("Content-Type", "text/event-stream; charset=utf-8")
		h.Set("Cache-Control", "no-cache")
		h.Set("X-Accel-Buffering", "no") // or nginx holds the events back
	}
	s.hurry()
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
		return fmt.Errorf("the client has gone, or doesn't read: %w: %w", err, context.Canceled)
	}
	return nil
}

// fail ends the answer with an error, after the last send: by its status, or by an event if it is
// too late for that.
func (s *stream) fail(err error) {
	if !s.begun {
		s.hurry()
		fail(s.w, status(err), err)
		return
	}
	if seen, ok := s.w.(*recorder); ok {
		seen.about.why = err
	}
	_ = s.send(openai.Failure(status(err), err)) // a client that has gone is none of ours
}
