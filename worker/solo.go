package worker

import (
	"context"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// solo is a job without a launcher. All its ranks are in this process, and none join later. A program that is run
// directly is a solo job with one rank.
type solo struct {
	store *rendezvous.Memory
	size  int
	print func(line string)

	mu       sync.Mutex
	members  []rendezvous.Member
	finished int
}

func newSolo(size int, print func(line string)) *solo {
	return &solo{store: rendezvous.NewMemory(), size: size, print: print}
}

// Register adds a rank to the job. Once all ranks have registered, it starts a generation with those ranks, for the
// current call to Run.
func (j *solo) Register(ctx context.Context, m rendezvous.Member) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.finished == j.size {
		j.members, j.finished = nil, 0
	}
	j.members = append(j.members, m)
	if len(j.members) < j.size {
		return nil
	}
	return j.store.Commit(ctx, m.After, rendezvous.Generation{ID: m.After + 1, Members: j.members, Why: "start"})
}

func (j *solo) Watch(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	return j.store.Watch(ctx, after)
}

func (j *solo) Report(control.Report) error                      { return nil }
func (j *solo) Fail(context.Context, control.Failure) error      { return nil }
func (j *solo) Stranded(context.Context, control.Stranded) error { return nil }
func (j *solo) Saved(context.Context, control.Saved) error       { return nil }
func (j *solo) Commands() <-chan control.Command                 { return nil }
func (j *solo) Close() error                                     { return nil }

func (j *solo) Say(_ context.Context, line string) error {
	j.print(line)
	return nil
}

// Finish ends the job once all ranks have finished.
func (j *solo) Finish(ctx context.Context, f control.Finish) error {
	if len(f.Summary) > 0 {
		j.print(strings.Join(f.Summary, " · "))
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.finished++
	if j.finished < j.size {
		return nil
	}
	return j.store.Commit(ctx, f.Generation, rendezvous.Generation{ID: f.Generation + 1, Members: j.members, Done: true})
}
