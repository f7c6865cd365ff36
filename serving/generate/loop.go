package generate

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

var (
	errNotFinite = errors.New("the model produced a NaN or an infinity: its weights are damaged, or its training diverged")
	errAllBanned = errors.New("the model's generation_config.json rules out every next token: loosen suppress_tokens, bad_words_ids or no_repeat_ngram_size")
)

// loop runs decoding steps whenever there are requests, until the model is closed.
func (m *Model) loop(e *engine) {
	defer close(m.stopped)
	b := m.newBatch(e)
	for m.gather(b) {
		if len(b.requests) == 0 {
			<-m.wake
			continue
		}
		b.step(m.limits)
		m.publish(b)
	}
}

// A batch holds the requests of the current decoding step, and the buffers that the decoding loop reuses across
// steps.
type batch struct {
	*engine
	requests []*sequence
	progress []progress
	rows     []int
	drawing  []*sequence // by row: the sequences that sample a token in this step
	drawn    []int       // by row; see sampler.draw
	sampler  sampler     // of the loop's thread
	model    *Model
}

func (m *Model) newBatch(e *engine) *batch {
	return &batch{engine: e, model: m, drawn: make([]int, e.mostRows)}
}

// draw samples the next token of each request in the batch rows [lo, hi), and stores the tokens in b.drawn.
func (b *batch) draw(t *parallel.Thread, lo, hi int) {
	sampler := parallel.Scratch(t, &b.sampler)
	for row := lo; row < hi; row++ {
		s, logits := b.drawing[row], b.logits(row)
		sampler.penalize(logits, s.tokens, s.penalty)
		sampler.banned = b.model.banned(sampler.banned[:0], s.tokens, s.prompt)
		b.drawn[row] = sampler.draw(logits, s.choice)
	}
}

// gather prepares b for the next decoding step: it releases the KV cache pages of finished requests and collects the
// live requests. It returns false if the model is closed.
func (m *Model) gather(b *batch) (open bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range b.requests {
		if s.ended {
			b.pool.release(&s.cache)
		}
	}
	clear(b.requests)
	b.requests = append(b.requests[:0], m.live...)
	return !m.closed
}

// step runs one decoding step. It runs the model on the tokens that schedule selects, and samples the next token of
// each request whose known tokens are then all cached.
func (b *batch) step(l limits) {
	b.progress = b.progress[:0]
	for _, s := range b.requests {
		b.progress = append(b.progress, progress{len(s.tokens), s.cache.places})
	}
	b.progress = b.progress[:admitted(b.progress, l)]
	for _, s := range b.requests[len(b.progress):] {
		s.reached = max(s.reached, s.cache.places)
		b.pool.release(&s.cache)
	}
	if l.reuse {
		b.skipCached()
	}
	b.rows = schedule(b.rows[:0], b.progress, l)
	b.drawing = b.drawing[:0]
	for i, n := range b.rows {
		if s := b.requests[i]; s.cache.places+n == len(s.tokens) {
			b.drawing = append(b.drawing, s)
			b.add(&s.cache, s.tokens, len(s.tokens)-1, len(s.tokens))
		}
	}
	for i, n := range b.rows {
		s, from := b.requests[i], b.progress[i].cached
		b.add(&s.cache, s.tokens, from, min(from+n, len(s.tokens)-1))
	}
	b.run(len(b.drawing))
	parallel.ForThreads(b.threads, len(b.drawing), parallel.Elements(8*len(b.drawing)*b.vocabulary()), b, (*batch).draw)
}

// skipCached fills the KV cache of each request in this decoding step from the prompt cache, so that those tokens
// are not computed again. If an older request is about to compute the same next tokens, the newer request sits out
// this step and reuses the result afterwards.
func (b *batch) skipCached() {
	for i, s := range b.requests[:len(b.progress)] {
		s.recall(&b.pool)
		b.progress[i].cached = s.cache.places
		if slices.ContainsFunc(b.requests[:i], s.follows) {
			b.progress[i].known = s.cache.places
		}
	}
}

// publish appends the tokens sampled in the last decoding step to their requests, and ends the requests that are
// finished or have failed.
func (m *Model) publish(b *batch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for row, s := range b.drawing {
		if s.ended {
			continue
		}
		s.cached = s.reused
		switch token := b.drawn[row]; {
		case token == allBanned:
			m.end(s, errAllBanned)
		case token == notFinite:
			m.end(s, errNotFinite)
		case s.accept(token, slices.Contains(m.ends, token)):
			m.end(s, nil)
		default:
			signal(s.news)
		}
	}
}
