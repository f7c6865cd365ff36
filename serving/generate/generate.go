// Package generate writes text with a pretrained model, for many requests at a time.
//
// The model describes itself as it does for training, with sequences of one token. A row of a batch is
// then one token of some request, and attention looks into that request's cache of keys and values.
// One loop makes a batch for each step, so requests join and leave between any two tokens (Yu et al.
// 2022, Orca). A row's numbers depend neither on the other rows nor on the number of threads. So a
// request with a seed gets the same text alone and in a crowd.
package generate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/internal/family"
	"github.com/gorun-ml/gorun/worker/data/tokens"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// Options are the bounds of a Model. The zero value works.
type Options struct {
	Threads    int   // 0 means one for each processor
	Streams    int   // requests that share a batch; 0 means 16
	Queue      int   // requests that may wait beside those; 0 means 256
	CacheBytes int64 // for keys and values, taken as tokens come; 0 means 2 GiB
}

// ErrBusy refuses a request for which the queue has no room. It may be tried again.
var ErrBusy = errors.New("too many requests are waiting: try again later")

var errClosed = errors.New("the model is closed")

// Model writes text. Any number of goroutines may use it.
type Model struct {
	tokenizer  *tokens.Tokenizer
	generation family.Generation
	vocabulary int
	ends       []int // tokens that end a text
	places     int   // of the model
	limits     limits
	capacity   int // of requests

	wake    chan struct{} // there is a request, or the model is closed
	stopped chan struct{} // the loop has returned

	mu     sync.Mutex
	live   []*sequence // oldest first
	closed bool
}

// Load prepares f for writing. The model computes with f's memory, so close the model first.
// Generation settings that are not applied are named in a warning on standard error.
func Load(f *pretrained.File, o Options) (*Model, error) {
	m, e, err := prepare(f, o)
	if err != nil {
		return nil, err
	}
	go m.loop(e)
	return m, nil
}

func prepare(f *pretrained.File, o Options) (*Model, *engine, error) {
	traits := f.Family()
	switch {
	case min(o.Threads, o.Streams, o.Queue) < 0 || o.CacheBytes < 0 || max(o.Threads, o.Streams) > mostStreams:
		return nil, nil, fmt.Errorf("%d threads, %d streams, a queue of %d and a cache of %d bytes: want none below 0, and at most %d threads and streams",
			o.Threads, o.Streams, o.Queue, o.CacheBytes, mostStreams)
	case !traits.Writes || len(f.Classes) > 0:
		return nil, nil, fmt.Errorf("this %s model does not write text: take a language model, such as openai-community/gpt2, or serve a classifier as a bundle", traits.Type)
	}
	tokenizer, err := f.Tokenizer()
	if err != nil {
		return nil, nil, err
	}
	generation, err := readGeneration(f)
	if err != nil {
		return nil, nil, err
	}
	ends := slices.Concat(traits.Ends, generation.Ends)
	if end, ok := tokenizer.Special("eos_token"); ok { // where a base model was tuned for chat, only the tokenizer may name the end of a turn
		ends = append(ends, end)
	}
	code, err := describe(f)
	if err != nil {
		return nil, nil, err
	}
	if code.vocabulary() != traits.Vocabulary {
		return nil, nil, fmt.Errorf("this %s model gives %d numbers and has %d tokens, so it does not write text: take a language model", traits.Type, code.vocabulary(), traits.Vocabulary)
	}
	cacheBytes, pageBytes := cmp.Or(o.CacheBytes, 2<<30), 4*int64(code.pageSize)
	if cacheBytes < pageBytes {
		return nil, nil, fmt.Errorf("a cache of %d bytes is too small: this model needs %d for each %d tokens", cacheBytes, pageBytes, pagePlaces)
	}
	l := limits{streams: cmp.Or(o.Streams, 16), chunk: chunkRows, pages: int(min(cacheBytes/pageBytes, 1<<24))}
	m := &Model{
		tokenizer: tokenizer, vocabulary: traits.Vocabulary, generation: generation, ends: ends, places: traits.Places,
		limits: l, capacity: l.streams + min(cmp.Or(o.Queue, 256), 1<<30),
		wake: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
	return m, newEngine(code, l.streams+l.chunk, cmp.Or(o.Threads, runtime.GOMAXPROCS(0))), nil
}

// mostStreams bounds the memory of a batch.
const mostStreams = 1024

// Generate continues the request's prompt. It calls piece, which may be nil, with each new part of the
// text, in the caller's goroutine. A slow piece holds up nobody else, and its error ends the request.
// Beside an error, the result has what was written until then.
func (m *Model) Generate(ctx context.Context, r Request, piece func(text string) error) (Result, error) {
	if ctx.Err() != nil {
		return Result{}, context.Cause(ctx)
	}
	s, err := m.sequence(r)
	if err != nil {
		return Result{}, err
	}
	if err := m.enter(s); err != nil {
		return Result{}, err
	}
	err = m.follow(ctx, s, piece)
	return s.result(), err
}

func (m *Model) enter(s *sequence) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.closed:
		return errClosed
	case len(m.live) >= m.capacity:
		return ErrBusy
	}
	m.live = append(m.live, s)
	signal(m.wake)
	return nil
}

// follow hands on the pieces of s until it has ended. When it returns, the loop writes no more to s's text.
func (m *Model) follow(ctx context.Context, s *sequence, piece func(string) error) error {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.end(s, nil)
	}()
	for next := 0; ctx.Err() == nil; {
		m.mu.Lock()
		text, ended, err := s.text.piece(next), s.ended, s.err
		m.mu.Unlock()
		switch {
		case piece != nil && text != nil:
			if err := piece(string(text)); err != nil {
				return err
			}
			next++
		case ended:
			return err
		default:
			select {
			case <-s.news:
			case <-ctx.Done():
			}
		}
	}
	return context.Cause(ctx)
}

// end gives up s's place in the queue. The loop takes its pages back before the next step. The caller holds mu.
func (m *Model) end(s *sequence, err error) {
	if i := slices.Index(m.live, s); i >= 0 {
		m.live = slices.Delete(m.live, i, i+1)
		s.ended, s.err = true, err
		signal(s.news)
	}
}

// Close ends all requests with an error, and waits for the step that is being computed.
func (m *Model) Close() error {
	m.mu.Lock()
	m.closed = true
	for len(m.live) > 0 {
		m.end(m.live[0], errClosed)
	}
	m.mu.Unlock()
	signal(m.wake)
	<-m.stopped
	return nil
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
