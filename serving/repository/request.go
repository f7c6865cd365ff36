package repository

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
)

// Request is what a client asks of a model.
type Request struct {
	ID      string // by which its client knows it, if it does
	Model   string
	Version string // empty if the client names none
	In      []serving.Tensor
	// ReadFor is what Lookup gave for the request, if In was read for that one.
	// The answer is ErrUnknown if it has gone since.
	ReadFor *Version
	// Reread reads the request for another version. It is nil if In suits all that take the same inputs.
	Reread func(*Version) ([]serving.Tensor, error)
	// Unseen returns Answer.Unseen for the version that has answered. It may be nil.
	Unseen func(*Version) []serving.Cell
}

// Trial tries another version on the requests that name none.
type Trial interface {
	// Answer answers in place of v, which Lookup has chosen. The repository tells the watchers of what
	// it returns.
	Answer(ctx context.Context, v *Version, q Request) Answer
}

// Try has t answer a model's requests that name no version. Nil ends that.
func (r *Repository) Try(name string, t Trial) {
	if t == nil {
		r.trials.Delete(name)
		return
	}
	r.trials.Store(name, t)
}

// Ask has a request answered, by a version's successor where it was replaced in between. The answer
// has no Version if there is none.
func (r *Repository) Ask(ctx context.Context, q Request) Answer {
	for {
		v := q.ReadFor
		if v == nil {
			var err error
			if v, err = r.Lookup(q.Model, q.Version); err != nil {
				return Answer{Err: err}
			}
		}
		var a Answer
		if t, tried := r.trials.Load(q.Model); tried && q.Version == "" {
			a = t.(Trial).Answer(ctx, v, q)
		} else {
			a = v.Answer(ctx, q.In)
		}
		if errors.Is(a.Err, queue.ErrClosed) && ctx.Err() == nil {
			if again, _ := r.Lookup(q.Model, v.Name()); again != v { // replaced or removed
				if q.ReadFor != nil {
					return Answer{Err: unknown(q.Model, v.Name())}
				}
				continue
			}
		}
		a.ID = q.ID
		if q.Unseen != nil {
			a.Unseen = q.Unseen(a.Version)
		}
		r.Tell(a)
		return a
	}
}
