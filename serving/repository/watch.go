package repository

import (
	"context"
	"time"

	"github.com/gorun-ml/gorun/serving"
)

// An Answer is the result of running a request on a version.
type Answer struct {
	Version *Version
	// In and Out are the model's inputs and outputs, in the order of its specs. They are valid only during the call
	// and must not be modified. Both are nil if Err is set.
	In, Out []serving.Tensor
	Asked   []serving.Tensor // the inputs as sent, possibly text or columns; same lifetime as In
	Unseen  []serving.Cell   // table cells with categories not seen in training, by row; In has NaN for them
	Err     error
	Took    time.Duration // including queueing
	ID      string        // the request ID, if any
	Shadow  bool          // not sent to a client; another version answered the request
}

// A Watcher observes the result of every inference request, for all models and protocols. The drift monitor and the
// prediction log are Watchers.
type Watcher interface {
	// Saw receives the result of one request. It is called concurrently on the requests' goroutines, so it must be
	// fast.
	Saw(Answer)
}

// Watch registers w to observe all answers. It must be called before the first request.
func (r *Repository) Watch(w Watcher) { r.watchers = append(r.watchers, w) }

// Tell passes the result of a request to every [Watcher] registered with Watch.
func (r *Repository) Tell(a Answer) {
	for _, w := range r.watchers {
		w.Saw(a)
	}
}

// Answer runs inference on model version v with the given inputs. Unlike [Repository.Ask], it does not pass the
// result to any [Watcher].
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
