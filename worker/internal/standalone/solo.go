// Package standalone runs the coordination of jobs that have no launcher: a program that is run directly, and the
// tasks of a Slurm step.
package standalone

import (
	"context"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// A Solo is a job without a launcher. All its ranks are in this process, and none join later. A program that is run
// directly is a solo job with one rank.
type Solo struct {
	store *rendezvous.Memory
	size  int
	print func(line string)

	mu       sync.Mutex
	members  []rendezvous.Member
	finished int
}

// NewSolo returns a job with size ranks, which passes its log and its summary to print.
func NewSolo(size int, print func(line string)) *Solo {
	return &Solo{store: rendezvous.NewMemory(), size: size, print: print}
}

// Register adds a rank to the job. Once all ranks have registered, it starts a generation with those ranks, for the
// current call to Run.
func (j *Solo) Register(ctx context.Context, m rendezvous.Member) error {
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

// Watch waits for a generation later than after.
func (j *Solo) Watch(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	return j.store.Watch(ctx, after)
}

// Report does nothing.
func (j *Solo) Report(control.Report) error { return nil }

// Fail does nothing.
func (j *Solo) Fail(context.Context, control.Failure) error { return nil }

// Stranded does nothing.
func (j *Solo) Stranded(context.Context, control.Stranded) error { return nil }

// Saved does nothing.
func (j *Solo) Saved(context.Context, control.Saved) error { return nil }

// Commands returns a channel that never delivers.
func (j *Solo) Commands() <-chan control.Command { return nil }

// Close does nothing.
func (j *Solo) Close() error { return nil }

// Say prints a line of the log.
func (j *Solo) Say(_ context.Context, line string) error {
	j.print(line)
	return nil
}

// Finish ends the job once all ranks have finished.
func (j *Solo) Finish(ctx context.Context, f control.Finish) error {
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
