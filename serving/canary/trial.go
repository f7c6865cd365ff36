package canary

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// A Trial is a canary rollout in progress. It splits requests between the served version and a candidate. It
// reevaluates the candidate's weight (percentage of the requests) after each candidate response, and a new weight
// takes effect immediately.
type Trial struct {
	served, candidate *repository.Version
	rules             Rules
	tell              func(repository.Answer)

	weight    atomic.Int32
	shadowing atomic.Bool // set while a shadow request is in progress; only one runs at a time
	shadows   chan shadow
	changes   chan Progress

	mu        sync.Mutex
	tally     tally
	fallbacks int
}

// A shadow is a request to mirror to the candidate version, together with the served version's response to compare
// against.
type shadow struct {
	id      string
	in, out []serving.Tensor
}

// Progress is the state of a canary [Trial].
type Progress struct {
	Weight    int    `json:"weight"`    // the candidate's percentage of the requests
	Fallbacks int    `json:"fallbacks"` // requests that fell back from the candidate to the served version
	Why       string `json:"-"`         // the reason for the rollback
	Evidence
}

// New starts a trial of candidate, which must pass [Fits]. tell is called with each candidate response that is not
// sent to a client.
func New(served, candidate *repository.Version, r Rules, tell func(repository.Answer)) *Trial {
	t := &Trial{
		served: served, candidate: candidate, rules: r, tell: tell, tally: newTally(r, time.Now()),
		shadows: make(chan shadow, 1), changes: make(chan Progress, 2), // the weight changes at most twice
	}
	t.weight.Store(int32(r.First))
	return t
}

// Run executes the requests that are mirrored to the candidate, and calls grew whenever the candidate's weight
// rises to a value below Promoted. It returns when the candidate is promoted or rolled back, or when ctx is done.
func (t *Trial) Run(ctx context.Context, grew func(Progress)) Progress {
	for {
		select {
		case s := <-t.shadows:
			t.compare(ctx, s)
		case p := <-t.changes:
			if p.Weight == RolledBack || p.Weight == Promoted {
				return p
			}
			grew(p)
		case <-ctx.Done():
			return t.Progress()
		}
	}
}

// Progress returns the current state of the trial.
func (t *Trial) Progress() Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.progress()
}

func (t *Trial) progress() Progress {
	return Progress{Weight: t.tally.stage.Weight, Fallbacks: t.fallbacks, Why: t.tally.why, Evidence: t.tally.evidence}
}

// count applies change to the trial's statistics and reevaluates the candidate's weight, unless the trial is over.
func (t *Trial) count(change func(*tally)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tally.over() {
		return
	}
	change(&t.tally)
	if t.tally.decide(time.Now()) {
		t.weight.Store(int32(t.tally.stage.Weight))
		t.changes <- t.progress()
	}
}

// Answer routes a request at random to the candidate or the served version, according to the candidate's current
// percentage of the requests. If the candidate fails, the served version handles the request instead. The response
// therefore holds an error only if the served version fails.
func (t *Trial) Answer(ctx context.Context, v *repository.Version, q repository.Request) repository.Answer {
	if v != t.served { // the request arrived before or after the trial
		return v.Answer(ctx, q.In)
	}
	if rand.Int32N(100) < t.weight.Load() {
		return t.try(ctx, q)
	}
	a := v.Answer(ctx, q.In)
	if unrelated(a.Err) || refused(a.Err) {
		return a
	}
	bad := failed(a)
	t.count(func(c *tally) { c.served(bad, timeOf(a)) })
	if a.Err == nil && 100*rand.Float64() < t.rules.Shadow && t.shadowing.CompareAndSwap(false, true) {
		in, err := t.inputs(q)
		if err != nil {
			t.count(func(c *tally) { c.shadowed(true, 0) })
			t.shadowing.Store(false)
			return a
		}
		t.shadows <- shadow{q.ID, clone(in), clone(a.Out)}
	}
	return a
}

// try runs a request on the candidate, and falls back to the served version on failure.
func (t *Trial) try(ctx context.Context, q repository.Request) repository.Answer {
	behindShadow := t.shadowing.Load()
	a := t.ask(ctx, q)
	took := timeOf(a)
	if behindShadow { // up to half of the time may have been spent waiting for the shadow request
		took /= 2
	}
	if !failed(a) {
		t.count(func(c *tally) { c.tried(false, took) })
		return a
	}
	instead := t.served.Answer(ctx, q.In)
	if refused(instead.Err) { // the request itself is invalid
		return instead
	}
	t.count(func(c *tally) {
		t.fallbacks++
		switch {
		case errors.Is(a.Err, context.DeadlineExceeded) && instead.Err == nil:
			c.tried(false, a.Took)
		case !unrelated(a.Err):
			c.tried(true, took)
		}
	})
	a.ID, a.Shadow = q.ID, true
	t.tell(a)
	return instead
}

// ask runs a request on the candidate with half of the remaining timeout, leaving the rest for a fallback.
func (t *Trial) ask(ctx context.Context, q repository.Request) repository.Answer {
	in, err := t.inputs(q)
	if err != nil {
		return repository.Answer{Version: t.candidate, Err: &serving.BadRequest{Err: err}}
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	return t.candidate.Answer(ctx, in)
}

// inputs returns the request's inputs as parsed for the candidate.
func (t *Trial) inputs(q repository.Request) ([]serving.Tensor, error) {
	if q.Reread == nil {
		return q.In, nil
	}
	return q.Reread(t.candidate)
}

// compare runs a mirrored request on the candidate, and records how much its outputs disagree with the served
// version's.
func (t *Trial) compare(ctx context.Context, s shadow) {
	defer t.shadowing.Store(false)
	a := t.candidate.Answer(ctx, s.in)
	if unrelated(a.Err) {
		return
	}
	bad, disagreed := failed(a), 0.0
	if a.Err == nil && !finite(s.out) { // there is no valid reference to compare with
		bad = false
	} else if !bad {
		disagreed = disagreement(s.out, a.Out, classifier(t.served), classifier(t.candidate), t.rules.Distance)
	}
	t.count(func(c *tally) { c.shadowed(bad, disagreed) })
	a.ID, a.Shadow = s.id, true
	t.tell(a)
}

func failed(a repository.Answer) bool { return a.Err != nil || !finite(a.Out) }

func refused(err error) bool { return err != nil && errors.As(err, new(*serving.BadRequest)) }

// unrelated reports whether err was caused by the server or the client rather than by the model.
func unrelated(err error) bool {
	return errors.Is(err, queue.ErrFull) || errors.Is(err, queue.ErrClosed) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// timeOf returns the latency of response a. The result is 0 if and only if the request ended with an error.
func timeOf(a repository.Answer) time.Duration {
	if a.Err != nil {
		return 0
	}
	return max(a.Took, 2)
}

func clone(tensors []serving.Tensor) []serving.Tensor {
	copies := slices.Clone(tensors)
	for i, t := range copies {
		copies[i].Shape, copies[i].Data = slices.Clone(t.Shape), slices.Clone(t.Data)
	}
	return copies
}
