package repository

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
)

// A Request is an inference request.
type Request struct {
	ID      string // the client's request ID, if any
	Model   string
	Version string // empty if the client did not name one
	In      []serving.Tensor
	// ReadFor, if set, is the version from Lookup for which In was parsed. If that version has since been unloaded,
	// the request fails with ErrUnknown.
	ReadFor *Version
	// Reread parses the request again for a different version of the model, such as a canary candidate. It is nil
	// if the tensors in the field In are valid for every version with the same input specs.
	Reread func(*Version) ([]serving.Tensor, error)
	// Unseen returns the request's table cells whose categories the given version did not see in training, for
	// Answer.Unseen. It may be nil.
	Unseen func(*Version) []serving.Cell
}

// A Trial is a canary rollout. It routes some of the requests that do not name a version to a candidate version.
type Trial interface {
	// Answer handles a request in place of v, the version that Lookup chose. The repository passes the result to
	// its watchers.
	Answer(ctx context.Context, v *Version, q Request) Answer
}

// Try starts a canary trial: requests to the named model that do not name a version are routed by t. A nil t ends
// the trial.
func (r *Repository) Try(name string, t Trial) {
	if t == nil {
		r.trials.Delete(name)
		return
	}
	r.trials.Store(name, t)
}

// Ask runs an inference request and passes the result to every registered [Watcher]. If the model version is
// replaced in the meantime, Ask retries with its replacement, or fails with ErrUnknown if q.ReadFor is set. The
// answer's Version is nil if no version was found.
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
