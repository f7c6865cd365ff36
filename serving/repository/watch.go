package repository

import (
	"context"
	"time"

	"github.com/gorun-ml/gorun/serving"
)

// Answer is what a version made of a request.
type Answer struct {
	Version *Version
	// In and Out are as the model took and gave them, in the order of its specs. They are valid during
	// the call only, and must not be changed. Both are nil if Err is not.
	In, Out []serving.Tensor
	Asked   []serving.Tensor // as the caller sent them, perhaps texts or columns; as valid as In
	Unseen  []serving.Cell   // of a table, by row: the categories that training never saw, for which In has NaN
	Err     error
	Took    time.Duration // waiting included
	ID      string        // of the request, if it has one
	Shadow  bool          // no client gets this answer, and another version has answered the request
}

// Watcher sees the answers of all versions, over every protocol.
type Watcher interface {
	// Saw is called on the request's goroutine, by many at once, so it must be cheap.
	Saw(Answer)
}

// Watch has w see all answers. It must be called before the first request.
func (r *Repository) Watch(w Watcher) { r.watchers = append(r.watchers, w) }

// Tell shows an answer to the watchers.
func (r *Repository) Tell(a Answer) {
	for _, w := range r.watchers {
		w.Saw(a)
	}
}

// Answer has the version compute a request, unseen by the watchers.
func (v *Version) Answer(ctx context.Context, in []serving.Tensor) Answer {
	begin, a := time.Now(), Answer{Version: v, Asked: in}
	var err error
	if v.Texts != nil {
		in, err = v.Texts.Read(in)
	}
	if err == nil {
		in, _, err = serving.Arrange(v.Queue.Inputs(), in)
	}
	if err != nil {
		a.Err = &serving.BadRequest{Err: err}
	} else if out, err := v.Queue.Run(ctx, in); err != nil {
		a.Err = err
	} else {
		a.In, a.Out = in, out
		if v.First != nil {
			v.First.See(in)
		}
	}
	a.Took = time.Since(begin)
	return a
}
