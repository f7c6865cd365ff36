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

// Trial shares out requests between the served version and a candidate. It decides after each of the
// candidate's answers, so a weight takes effect at once.
type Trial struct {
	served, candidate *repository.Version
	rules             Rules
	tell              func(repository.Answer)

	weight    atomic.Int32
	shadowing atomic.Bool // from when a request is copied until it is compared: one at a time
	shadows   chan shadow
	changes   chan Progress

	mu        sync.Mutex
	tally     tally
	fallbacks int
}

// shadow is a copy of a request, and of the served version's answer.
type shadow struct {
	id      string
	in, out []serving.Tensor
}

// Progress is how a trial stands.
type Progress struct {
	Weight    int    `json:"weight"`    // percent of the requests
	Fallbacks int    `json:"fallbacks"` // requests that the served version took over from the candidate
	Why       string `json:"-"`         // it was rolled back
	Evidence
}

// New begins a trial of a candidate that Fits. Tell is shown the answers that no client gets.
func New(served, candidate *repository.Version, r Rules, tell func(repository.Answer)) *Trial {
	t := &Trial{
		served: served, candidate: candidate, rules: r, tell: tell, tally: newTally(r, time.Now()),
		shadows: make(chan shadow, 1), changes: make(chan Progress, 2), // a weight changes twice at most
	}
	t.weight.Store(int32(r.First))
	return t
}

// Run computes shadows, and tells grew of each weight below Promoted. It returns when the candidate is
// Promoted or RolledBack, or ctx has ended.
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

// Progress is how the trial stands now.
func (t *Trial) Progress() Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.progress()
}

func (t *Trial) progress() Progress {
	return Progress{Weight: t.tally.stage.Weight, Fallbacks: t.fallbacks, Why: t.tally.why, Evidence: t.tally.evidence}
}

// count changes the tally and decides, unless the trial is over.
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

// Answer answers a request by one of the two versions. It fails only if the served version does.
func (t *Trial) Answer(ctx context.Context, v *repository.Version, q repository.Request) repository.Answer {
	if v != t.served { // the request came before the trial, or after its end
		return v.Answer(ctx, q.In)
	}
	if rand.Int32N(100) < t.weight.Load() {
		return t.try(ctx, q)
	}
	a := v.Answer(ctx, q.In)
	if aside(a.Err) || refused(a.Err) {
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

// try asks the candidate, and the served version if that fails.
func (t *Trial) try(ctx context.Context, q repository.Request) repository.Answer {
	behindShadow := t.shadowing.Load()
	a := t.ask(ctx, q)
	took := timeOf(a)
	if behindShadow { // it may have waited for as long as it computed
		took /= 2
	}
	if !failed(a) {
		t.count(func(c *tally) { c.tried(false, took) })
		return a
	}
	instead := t.served.Answer(ctx, q.In)
	if refused(instead.Err) { // the client's mistake
		return instead
	}
	t.count(func(c *tally) {
		t.fallbacks++
		switch {
		case errors.Is(a.Err, context.DeadlineExceeded) && instead.Err == nil:
			c.tried(false, a.Took)
		case !aside(a.Err):
			c.tried(true, took)
		}
	})
	a.ID, a.Shadow = q.ID, true
	t.tell(a)
	return instead
}

// ask lets a request wait for the candidate for half of its time, and keeps the rest for the served version.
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

// inputs are a request's, as the candidate reads it.
func (t *Trial) inputs(q repository.Request) ([]serving.Tensor, error) {
	if q.Reread == nil {
		return q.In, nil
	}
	return q.Reread(t.candidate)
}

// compare has the candidate compute a shadow.
func (t *Trial) compare(ctx context.Context, s shadow) {
	defer t.shadowing.Store(false)
	a := t.candidate.Answer(ctx, s.in)
	if aside(a.Err) {
		return
	}
	bad, disagreed := failed(a), 0.0
	if a.Err == nil && !finite(s.out) { // there is nothing to disagree with
		bad = false
	} else if !bad {
		disagreed = disagreement(s.out, a.Out, t.served.About().Labels, t.candidate.About().Labels, t.rules.Distance)
	}
	t.count(func(c *tally) { c.shadowed(bad, disagreed) })
	a.ID, a.Shadow = s.id, true
	t.tell(a)
}

func failed(a repository.Answer) bool { return a.Err != nil || !finite(a.Out) }

func refused(err error) bool { return err != nil && errors.As(err, new(*serving.BadRequest)) }

// aside reports whether an error is the server's or the client's, and says nothing of a model.
func aside(err error) bool {
	return errors.Is(err, queue.ErrFull) || errors.Is(err, queue.ErrClosed) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// timeOf is 0 for an error, and only then.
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
