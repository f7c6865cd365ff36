package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// regress returns a rank's State for the tests in this file.
func regress(slot int) *State {
	return &State{Model: newRegression(5, 8, uint64(slot)+1), Optimizer: &heavyBall{}, Rate: Constant(0.01), BucketBytes: 64}
}

// undergo trains on size ranks; before is called on every rank before each step.
func undergo(t *testing.T, size int, p Sampler, saves control.Checkpointing, before func(r *Rank, s *Session, step int), meddle func(*Cluster)) ([]error, *Cluster, *ledger) {
	t.Helper()
	data, l := newWaves(p.Samples, 5), newLedger()
	errs, c := RunCluster(t, size, saves, func(r *Rank) error {
		return r.Run(regress(r.Slot), func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				if before != nil {
					before(r, s, step.Number)
				}
				if _, err := l.train(s, step, data.row); err != nil {
					return err
				}
			}
			return nil
		})
	}, meddle)
	return errs, c, l
}

// idle waits until a rank has no checkpoint work in progress. If it is called before every step, a checkpoint is
// written by the next step and published by the step after that.
func idle(r *Rank) { _ = r.P.saver.Wait(r.Ctx) } // fails only if the rank was killed

func newestOf(t *testing.T, dir string) checkpoint.Found {
	t.Helper()
	a, err := checkpoint.Open(dir, func(string) (string, bool) { return "", false })
	if err != nil {
		t.Fatal(err)
	}
	f, err := a.Latest(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// Each rank writes a shard of every checkpoint, and together the shards hold the state exactly once.
func TestEveryRankWritesItsPart(t *testing.T) {
	dir := t.TempDir()
	p := Sampler{Samples: 200, Batch: 20, Epochs: 3, Seed: 8}
	errs, c, _ := undergo(t, 3, p, control.Checkpointing{Dir: dir, Every: 5, Keep: 100}, nil, nil)
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	f := newestOf(t, dir)
	if f.Meta.Step != 30 || f.Meta.Ranks != 3 || len(f.Skipped) > 0 {
		t.Errorf("%+v", f.Meta)
	}
	files, err := filepath.Glob(filepath.Join(dir, "step-000000030", "model-*-of-00003.*"))
	if err != nil || len(files) != 3 {
		t.Errorf("files %v, %v", files, err)
	}
	if last := c.saved[len(c.saved)-1]; last.Step != 30 || last.Path != f.Path {
		t.Errorf("saved %+v", last)
	}
}

// A time-based checkpoint is taken after the same step on all ranks, because only rank 0's clock is used.
func TestCheckpointsByTime(t *testing.T) {
	dir := t.TempDir()
	p := Sampler{Samples: 600, Batch: 20, Epochs: 1, Seed: 8}
	var mu sync.Mutex
	taken := map[int][]int{} // step -> ranks
	errs, c, _ := undergo(t, 3, p, control.Checkpointing{Dir: dir, Interval: time.Nanosecond, Keep: 1000}, func(r *Rank, s *Session, step int) {
		idle(r)
		if s.saving.Open {
			mu.Lock()
			defer mu.Unlock()
			if ranks := taken[s.saving.meta.Step]; !slices.Contains(ranks, s.rank) {
				taken[s.saving.meta.Step] = append(ranks, s.rank)
			}
		}
	}, nil)
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	if len(taken) < 5 || len(c.saved) < 5 {
		t.Errorf("taken %v, saved %v", taken, c.saved)
	}
	for step, ranks := range taken {
		if len(ranks) != 3 {
			t.Errorf("the one of step %d was taken by ranks %v", step, ranks)
		}
	}
}

// If all ranks die simultaneously in a run that was started without --resume, the run does not roll back to another
// run's checkpoint, even a newer one. It does not remove that checkpoint either.
func TestAllRanksDieBesideAnotherRunsCheckpoints(t *testing.T) {
	dir := t.TempDir()
	p := Sampler{Samples: 200, Batch: 20, Epochs: 6, Seed: 8}
	errs, _, _ := undergo(t, 2, Sampler{Samples: 200, Batch: 20, Epochs: 9, Seed: 8}, control.Checkpointing{Dir: dir, Keep: 1}, nil, nil)
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	want, _ := fit(t, 2, p, 1, nil)
	for _, every := range []int{0, 10} {
		reached := make(chan struct{})
		reach := sync.OnceFunc(func() { close(reached) })
		errs, c, l := undergo(t, 2, p, control.Checkpointing{Dir: dir, Every: every, Keep: 1}, func(r *Rank, s *Session, step int) {
			idle(r)
			if step == 25 && s.Generation() == 1 && s.rank == 0 {
				reach()
				<-r.Ctx.Done()
			}
		}, func(c *Cluster) {
			<-reached
			c.mu.Lock()
			defer c.mu.Unlock()
			c.killAll()
		})
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		near(t, l, want, 1e-4)
		for _, line := range c.said {
			if strings.Contains(line, "step-000000090") {
				t.Errorf("said %q", line)
			}
		}
		if every > 0 && !slices.ContainsFunc(c.said, func(line string) bool { return strings.Contains(line, "resumed from "+dir) }) {
			t.Errorf("said %q, want it to resume from its own", c.said)
		}
		if _, err := os.Stat(filepath.Join(dir, "step-000000090", "manifest.json")); err != nil {
			t.Error(err)
		}
	}
}

// If a rank dies while a checkpoint is being written, a replacement checkpoint is taken immediately, not after
// another interval.
func TestACheckpointThatIsGivenUpIsMadeUpFor(t *testing.T) {
	p := Sampler{Samples: 200, Batch: 20, Epochs: 8, Seed: 8}
	var begun sync.WaitGroup // done when every rank has copied its shard
	begun.Add(3)
	errs, c, _ := undergo(t, 3, p, control.Checkpointing{Dir: t.TempDir(), Every: 40, Keep: 9}, func(r *Rank, s *Session, step int) {
		idle(r)
		if step == 40 && s.Generation() == 1 {
			begun.Done()
			if r.Slot == 1 {
				<-r.Ctx.Done()
			}
		}
	}, func(c *Cluster) {
		begun.Wait()
		c.Kill(1)
	})
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	var steps []int
	for _, s := range c.saved {
		steps = append(steps, s.Step)
	}
	if !slices.Equal(steps, []int{41, 80}) {
		t.Errorf("saved steps %v, want 41 in the place of 40, and 80", steps)
	}
}

// spoil makes all further checkpoints in dir fail.
func spoil(t *testing.T, dir string) {
	t.Helper()
	// Put a file where each step's directory would go.
	for step := range 100 {
		path := filepath.Join(dir, fmt.Sprintf("step-%09d", step))
		if _, err := os.Stat(path); err == nil {
			continue
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// If the final checkpoint cannot be written, all ranks fail with the same cause. Failures of earlier checkpoints
// only cause warnings.
func TestTheLastCheckpointMustNotFail(t *testing.T) {
	dir := t.TempDir()
	p := Sampler{Samples: 200, Batch: 20, Epochs: 3, Seed: 8}
	spoil(t, dir)
	errs, c, _ := undergo(t, 3, p, control.Checkpointing{Dir: dir, Every: 5, Keep: 2}, func(r *Rank, _ *Session, _ int) { idle(r) }, nil)
	if len(errs) != 3 {
		t.Fatalf("%d ranks failed, want 3: %v", len(errs), errs)
	}
	for _, err := range errs {
		kind, status := classify(err)
		if rank := culprit(err); kind != control.KindCheckpoint || status != control.StatusCheckpoint || rank == nil || *rank != 0 || !strings.Contains(err.Error(), "checkpoint of step 30 in "+dir) {
			t.Errorf("%v (%s, %d)", err, kind, status)
		}
	}
	warned := 0
	for _, line := range c.said {
		if strings.HasPrefix(line, "warning: step ") && strings.Contains(line, " was not saved: checkpoint of step ") {
			warned++
		}
	}
	if warned != 6 || len(c.failedSaves) != 6 || len(c.saved) > 0 {
		t.Errorf("said %q, saved %v; failed %v; want a warning and a report for each checkpoint", c.said, c.saved, c.failedSaves)
	}
}

// A watchedJob reports the generations in a store, and supports nothing else.
type watchedJob struct {
	seat.Job
	store *rendezvous.Memory
}

func (j watchedJob) Watch(ctx context.Context, after uint64) (rendezvous.Generation, error) {
	return j.store.Watch(ctx, after)
}

// Ranks of a superseded generation publish nothing, no matter how much of a checkpoint they have written.
func TestOldGenerationsPublishNothing(t *testing.T) {
	store := rendezvous.NewMemory()
	p := &process{job: watchedJob{store: store}}
	if err := store.Commit(t.Context(), 0, rendezvous.Generation{ID: 1, Members: []rendezvous.Member{p.self}}); err != nil {
		t.Fatal(err)
	}
	if err := p.current(1)(t.Context()); err != nil {
		t.Error(err)
	}
	next, err := store.Watch(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	next.ID, next.Planned = 2, true
	if err := store.Commit(t.Context(), 1, next); err != nil {
		t.Fatal(err)
	}
	if err := p.current(1)(t.Context()); err != nil {
		t.Errorf("while the planned one has yet to begin: %v", err)
	}
	next.ID, next.Planned = 3, false
	if err := store.Commit(t.Context(), 2, next); err != nil {
		t.Fatal(err)
	}
	for gen, want := range map[uint64]error{1: checkpoint.ErrFenced, 2: checkpoint.ErrFenced, 3: nil} {
		if err := p.current(gen)(t.Context()); !errors.Is(err, want) {
			t.Errorf("generation %d: %v, want %v", gen, err, want)
		}
	}
}

// Ranks die while checkpoints are written continuously. The trajectory must match the undisturbed one, and the
// directory must contain only complete checkpoints.
func TestKilledWhileSaving(t *testing.T) {
	p := Sampler{Samples: 600, Batch: 20, Epochs: 4, Seed: 4}
	undisturbed, _ := fit(t, 3, p, 1, nil)
	dir := t.TempDir()
	data, l := newWaves(p.Samples, 5), newLedger()
	errs, _ := RunCluster(t, 3, control.Checkpointing{Dir: dir, Every: 1, Keep: 3}, func(r *Rank) error {
		return r.Run(regress(r.Slot), func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				if _, err := l.train(s, step, data.row); err != nil {
					return err
				}
			}
			return nil
		})
	}, func(c *Cluster) {
		for slot, at := range []int{20, 50, 80} {
			for step := range l.done {
				if step >= at {
					break
				}
			}
			c.Kill(slot)
		}
	})
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	near(t, l, undisturbed, 1e-4)
	l.check(t, p)
	a, err := checkpoint.Open(dir, func(string) (string, bool) { return "", false })
	if err != nil {
		t.Fatal(err)
	}
	all, err := a.List(t.Context(), true)
	if err != nil || len(all) > 4 || len(all) == 0 || all[0].Step != 120 {
		t.Errorf("%+v, %v", all, err)
	}
	for _, e := range all {
		if e.Problem != "" {
			t.Errorf("%+v", e)
		}
	}
}

// BenchmarkCheckpointHold measures how long a checkpoint of 100 MB delays the steps of all ranks. The delay
// consists of copying the shards and exchanging their checksums. Four ranks share the machine.
func BenchmarkCheckpointHold(b *testing.B) {
	const ranks = 4
	data := newWaves(64, 5)
	big := make([]float32, 25_000_000)
	var mu sync.Mutex
	var held time.Duration
	var taken int
	errs, _ := RunCluster(b, ranks, control.Checkpointing{Dir: b.TempDir(), Every: 1, Keep: 1}, func(r *Rank) error {
		st := regress(r.Slot)
		st.Extra = []Tensor{{Name: "big", Shape: []int{len(big)}, Data: kernels.Of(big)}}
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(Sampler{Samples: 64, Batch: 64, Epochs: 1 << 20}) {
				if step.Number > 0 && r.P.saved.Load() != nil && s.rank == 0 {
					if len(r.cluster.savedNow()) >= b.N {
						r.P.stop()
					}
				}
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
			}
			mu.Lock()
			defer mu.Unlock()
			held, taken = held+s.saving.held, taken+s.saving.taken
			return nil // Run reports the stop anyway
		})
	}, nil)
	for _, err := range errs {
		if !errors.Is(err, ErrStopped) {
			b.Fatal(err)
		}
	}
	b.ReportMetric(held.Seconds()*1e3/float64(taken), "ms-held/checkpoint")
	b.ReportMetric(0, "ns/op")
}

// A validation publishes the checkpoint of an earlier step while the next one is due.
func TestCheckpointsAndValidationsAtEveryStep(t *testing.T) {
	dir, data := t.TempDir(), newWaves(200, 5)
	errs, _ := RunCluster(t, 2, control.Checkpointing{Dir: dir, Every: 1, Keep: 1}, func(r *Rank) error {
		st := regress(0)
		st.Validation = Validation{Data: wavesData{newWaves(1, 5)}, Every: 1, Metrics: map[string]Metric{"error": AbsoluteError}}
		return r.Run(st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(Sampler{Samples: 200, Batch: 20, Epochs: 2}) {
				idle(r)
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
			}
			return nil
		})
	}, nil)
	if err := errors.Join(errs...); err != nil || newestOf(t, dir).Meta.Step != 20 {
		t.Errorf("%v; want a checkpoint of step 20", err)
	}
}

// silentJob reports its generation, or an error, only after a delay.
type silentJob struct {
	seat.Job
	delay time.Duration
	err   error
}

func (j *silentJob) Current(ctx context.Context) (rendezvous.Generation, error) {
	select {
	case <-time.After(j.delay):
		j.delay = 0
		return rendezvous.Generation{ID: 1}, j.err
	case <-ctx.Done():
		return rendezvous.Generation{}, context.Cause(ctx)
	}
}

func TestPublishingWaitsThroughOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for answer, want := range map[error]error{nil: nil, control.ErrLost: checkpoint.ErrFenced} {
			p := &process{patience: time.Minute, job: &silentJob{delay: time.Minute, err: answer}}
			if err := p.current(1)(t.Context()); !errors.Is(err, want) {
				t.Errorf("the launcher's answer is %v: got %v, want %v", answer, err, want)
			}
		}
	})
}

// The checkpoint of step 20, the last, is written in the background, and published when the loop ends.
func TestDeletedCheckpointDirectoryIsCreatedAgain(t *testing.T) {
	for when, deleteAt := range map[string]int{"between checkpoints": 8, "before the last is published": 20, "after the loop": 21} {
		t.Run(when, func(t *testing.T) {
			dir, data := filepath.Join(t.TempDir(), "ck"), newWaves(200, 5)
			errs, _ := RunCluster(t, 2, control.Checkpointing{Dir: dir, Every: 5, Keep: 2}, func(r *Rank) error {
				return r.Run(regress(r.Slot), func(_ context.Context, s *Session) error {
					reached := func(step int) error {
						idle(r)
						if err := s.comm.Barrier(); err != nil || step != deleteAt || s.Rank() != 0 {
							return err
						}
						return os.RemoveAll(dir)
					}
					for step := range s.Steps(Sampler{Samples: 200, Batch: 20, Epochs: 2, Seed: 8}) {
						_, err := s.Train(step, data.row)
						if err = errors.Join(err, reached(step.Number+1)); err != nil {
							return err
						}
					}
					return reached(21)
				})
			}, nil)
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
			if step := newestOf(t, dir).Meta.Step; step != 20 {
				t.Errorf("the newest checkpoint is of step %d, want 20", step)
			}
		})
	}
}
