// Package generate generates text with a pretrained language model, using continuous batching, a paged KV cache
// and a prompt cache. Call [Load], and then [Model.Generate] for each request.
//
// The model is built as it is for training, but with a sequence length of one. Each row of a batch is then one
// token of some request, and attention reads that request's KV cache. A single loop forms a new batch at every
// step, so requests can join and leave between any two tokens (Yu et al. 2022, Orca). A row's result depends
// neither on the other rows nor on the number of threads, so a request with a given seed produces the same text
// however it is batched, and whether or not its prompt is cached.
package generate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/worker/data/tokens"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// Options set the resource limits of a Model. The zero value selects the defaults.
type Options struct {
	Threads    int   // 0 means one per CPU
	Streams    int   // maximum requests per batch; 0 means 16
	Queue      int   // additional requests that may wait; 0 means 256
	CacheBytes int64 // KV cache limit, allocated on demand; 0 means 2 GiB

	// PromptCacheBytes limits the memory that is allocated, within CacheBytes, to keep the keys and values of
	// finished requests for later prompts that start with the same tokens. 0 means 512 MiB. If it is negative,
	// every request computes its whole prompt.
	PromptCacheBytes int64
}

// ErrBusy is returned when the request queue is full. The request may be retried.
var ErrBusy = errors.New("too many requests are waiting: try again later")

var errClosed = errors.New("the model is closed")

// A Model is a loaded language model that generates text for many requests at a time. It is safe for concurrent
// use.
type Model struct {
	weights    *weights.Snapshot
	tokenizer  *tokens.Tokenizer
	generation family.Generation
	vocabulary int
	ends       []int // end-of-sequence tokens
	places     int   // context length
	limits     limits
	capacity   int // maximum running and waiting requests

	wake    chan struct{} // signals a new request or Close
	stopped chan struct{} // closed when the loop has returned

	mu     sync.Mutex
	live   []*sequence // oldest first
	closed bool
}

// Load prepares f for text generation. The model copies the weights, so it is not affected if f is closed or its
// files change. The fields BFloat16 and Int8 of f select the type of the weights. Load prints a warning to standard
// error about generation settings that are not applied.
func Load(f *pretrained.File, o Options) (*Model, error) {
	snapshot := new(weights.Snapshot)
	m, e, err := prepare(f, snapshot, o)
	if err != nil {
		snapshot.Close()
		return nil, err
	}
	go m.loop(e)
	return m, nil
}

func prepare(f *pretrained.File, snapshot *weights.Snapshot, o Options) (*Model, *engine, error) {
	traits := f.Family()
	switch {
	case min(o.Threads, o.Streams, o.Queue) < 0 || o.CacheBytes < 0 || max(o.Threads, o.Streams) > maxStreams:
		return nil, nil, fmt.Errorf("%d threads, %d streams, a queue of %d and a cache of %d bytes: "+
			"none may be negative, and threads and streams must be at most %d",
			o.Threads, o.Streams, o.Queue, o.CacheBytes, maxStreams)
	case !traits.Writes || len(f.Classes) > 0:
		return nil, nil, fmt.Errorf("this %s model cannot generate text: "+
			"use a language model, such as openai-community/gpt2, or serve a classifier as a bundle", traits.Type)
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
	if end, ok := tokenizer.Special("eos_token"); ok { // in chat-tuned models, only the tokenizer may name the end-of-turn token
		ends = append(ends, end)
	}
	threads := cmp.Or(o.Threads, runtime.GOMAXPROCS(0))
	code, err := describe(f, snapshot, threads)
	if err != nil {
		return nil, nil, err
	}
	if code.vocabulary() != traits.Vocabulary {
		return nil, nil, fmt.Errorf("this %s model has %d outputs for %d tokens, so it cannot generate text: use a language model",
			traits.Type, code.vocabulary(), traits.Vocabulary)
	}
	cacheBytes, pageBytes := cmp.Or(o.CacheBytes, 2<<30), 4*int64(code.pageSize)
	if cacheBytes < pageBytes {
		return nil, nil, fmt.Errorf("a cache of %d bytes is too small: this model needs %d per %d tokens", cacheBytes, pageBytes, pageTokens)
	}
	l := limits{streams: cmp.Or(o.Streams, 16), chunk: chunkRows, pages: int(min(cacheBytes/pageBytes, 1<<24))}
	if o.PromptCacheBytes >= 0 {
		l.reuse, l.spare = true, int(min(cmp.Or(o.PromptCacheBytes, 512<<20)/pageBytes, 1<<24))
	}
	m := &Model{
		tokenizer: tokenizer, vocabulary: traits.Vocabulary, generation: generation, ends: ends, places: traits.Places,
		weights: snapshot, limits: l, capacity: l.streams + min(cmp.Or(o.Queue, 256), 1<<30),
		wake: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
	return m, newEngine(code, l, threads), nil
}

// maxStreams is the upper limit for Options.Streams and Options.Threads. It bounds the memory of a batch.
const maxStreams = 1024

// Generate continues the request's prompt. If piece is not nil, Generate calls it with each new piece of text, on
// the caller's goroutine. A slow callback does not delay other requests, and an error from it ends the request. On
// error, the result holds the text generated so far.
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

// follow waits for request s to finish, and passes each new piece of its generated text to the callback. After
// follow returns, the decoding loop does not modify s's text.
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

// end finishes request s with err and removes it from the live requests. The decoding loop reclaims its KV cache
// pages before the next step. m.mu must be held.
func (m *Model) end(s *sequence, err error) {
	if i := slices.Index(m.live, s); i >= 0 {
		m.live = slices.Delete(m.live, i, i+1)
		s.ended, s.err = true, err
		signal(s.news)
	}
}

// Close fails all requests, waits for the current step to finish, and releases the weights.
func (m *Model) Close() error {
	m.mu.Lock()
	m.closed = true
	for len(m.live) > 0 {
		m.end(m.live[0], errClosed)
	}
	m.mu.Unlock()
	signal(m.wake)
	<-m.stopped
	m.weights.Close()
	return nil
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
