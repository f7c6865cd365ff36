package worker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// trainLoops runs one loop for each sampler on two ranks, and kills a rank before step killAt. It
// returns rank 0's weights, and the epoch of each step.
func trainLoops(t *testing.T, saves control.Checkpointing, killAt int, samplers ...Sampler) (weights []float32, epochs []int, err error) {
	t.Helper()
	var mu sync.Mutex
	var kill sync.Once
	byStep := map[int]int{}
	errs, _ := RunCluster(t, 2, saves, func(r *Rank) error {
		st := regress(0)
		return r.Run(st, func(_ context.Context, s *Session) error {
			for _, p := range samplers {
				data := newWaves(p.Samples, 5)
				for step := range s.Steps(p) {
					if step.Number == killAt {
						kill.Do(func() { r.cluster.Kill(r.Slot) })
					}
					if _, err := s.Train(step, data.row); err != nil {
						return err
					}
					mu.Lock()
					byStep[step.Number] = step.Epoch
					mu.Unlock()
				}
			}
			if s.Rank() == 0 && s.Err() == nil {
				mu.Lock()
				defer mu.Unlock()
				weights = slices.Clone(st.Model.(*regression).w1)
			}
			return nil
		})
	}, nil)
	for step := range len(byStep) {
		epochs = append(epochs, byStep[step])
	}
	return weights, epochs, errors.Join(errs...)
}

func TestEveryLoopTrains(t *testing.T) {
	a := func(epochs int) Sampler { return Sampler{Samples: 40, Batch: 20, Epochs: epochs, Seed: 1} }
	b := Sampler{Samples: 30, Batch: 10, Epochs: 1, Seed: 1}
	loops, wantEpochs := []Sampler{a(1), a(2), a(1), b, b}, []int{0, 0, 1, 1, 2, 2, 3, 3, 3, 4, 4, 4}
	want, _, err := trainLoops(t, control.Checkpointing{}, -1, a(3), b, b)
	if err != nil {
		t.Fatal(err)
	}
	for killAt := -1; killAt < len(wantEpochs); killAt++ {
		got, epochs, err := trainLoops(t, control.Checkpointing{}, killAt, loops...)
		if err != nil || !slices.Equal(epochs, wantEpochs) || !slices.Equal(got, want) {
			t.Errorf("kill before step %d: %v; epochs %v, want %v; weights %v, want %v", killAt, err, epochs, wantEpochs, got, want)
		}
	}
}

func TestAJobResumesInItsLoop(t *testing.T) {
	testsize.Long(t)
	a, b := Sampler{Samples: 40, Batch: 20, Epochs: 2, Seed: 1}, Sampler{Samples: 30, Batch: 10, Epochs: 1, Seed: 1}
	longer, other := b, b
	longer.Epochs, other.Batch = 2, 6
	want, _, _ := trainLoops(t, control.Checkpointing{}, -1, a, longer)
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}
	if _, _, err := trainLoops(t, saves, -1, a, b); err != nil {
		t.Fatal(err)
	}
	for text, loops := range map[string][]Sampler{"that this program does not have": {a}, "was reached with batch 10": {a, other}} {
		if _, _, err := trainLoops(t, saves, -1, loops...); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("resumed with %+v: %v, want %q", loops, err, text)
		}
	}
	if got, _, err := trainLoops(t, saves, -1, a, longer); err != nil || !slices.Equal(got, want) {
		t.Errorf("resumed: %v; weights %v, want %v", err, got, want)
	}
}

// A finished loop over earlier data is not trained again, even if the resumed job gives it more epochs.
func TestAnEarlierLoopKeepsItsScore(t *testing.T) {
	saves, data := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}, newWaves(40, 5)
	var scores []float64
	var replayed []bool
	for _, epochs := range []int{1, 2} {
		errs, _ := RunCluster(t, 1, saves, func(r *Rank) error {
			return r.Run(regress(0), func(_ context.Context, s *Session) error {
				for seed := range uint64(2) {
					for step := range s.Steps(Sampler{Samples: 40, Batch: 20, Epochs: epochs, Seed: seed}) {
						if _, err := s.Train(step, data.row); err != nil {
							return err
						}
					}
					score, _ := s.Evaluate(40, data.row, func(_ int, out []float32) float64 { return float64(out[0]) })
					scores, replayed = append(scores, score), append(replayed, s.Replaying())
				}
				return s.Err()
			})
		}, nil)
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	if scores[2] != scores[0] || scores[3] == scores[1] || !slices.Equal(replayed, []bool{false, false, true, false}) {
		t.Errorf("scores %v, replayed %v; want the first score again, and only that replayed", scores, replayed)
	}
}

// A job that resumes with fewer epochs than were already trained must still write the model that it reports as
// saved.
func TestSaveAfterALoopThatWasDoneBefore(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}
	for _, epochs := range []int{3, 1} {
		path := filepath.Join(t.TempDir(), "model.safetensors")
		errs, _ := RunCluster(t, 1, saves, func(r *Rank) error {
			return r.Run(regress(0), func(_ context.Context, s *Session) error {
				for step := range s.Steps(Sampler{Samples: 40, Batch: 20, Epochs: epochs}) {
					if _, err := s.Train(step, newWaves(40, 5).row); err != nil {
						return err
					}
				}
				return s.Save(path)
			})
		}, nil)
		if _, err := os.Stat(path); err != nil || len(errs) > 0 {
			t.Errorf("%d epochs: %v, %v", epochs, err, errs)
		}
	}
}

func TestPatienceStartsAgainWithOtherData(t *testing.T) {
	r := &record{Validation: &Validation{Maximize: "a", Patience: 2}, names: []string{"a"}, counts: make([]int64, recordCounts), last: []float64{0}, best: []float64{0}}
	var exhausted []bool
	for step := int64(1); step <= 5; step++ {
		r.counts[dueStep] = step
		r.absorb([]float64{-float64(step)})
		exhausted = append(exhausted, r.stoppedEarly())
		if step == 3 {
			r.since = step
			exhausted = append(exhausted, r.stoppedEarly())
		}
	}
	if want := []bool{false, false, true, false, false, true}; !slices.Equal(exhausted, want) {
		t.Errorf("exhausted %v, want %v", exhausted, want)
	}
}
