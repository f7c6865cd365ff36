package model_test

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

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// tale is a job that trains a small GPT with uneven parts, two steps an epoch.
type tale struct {
	ranks, split, stages int
	width                int  // 0 means 6
	muon                 bool // instead of SGD
	dir                  string
	heard                func(j *seattest.Job, r control.Report)

	mu     sync.Mutex
	losses map[int]float64
	said   []string
}

func (j *tale) String() string {
	return fmt.Sprintf("%d ranks, Split %d, Stages %d", j.ranks, j.split, j.stages)
}

func taleRow(sample int, row ...[]float32) error {
	for i := range row[0] {
		row[0][i], row[1][i] = float32((sample+i*i)%7), float32((2*sample+i)%7)
	}
	return nil
}

func (j *tale) run(program func(s *worker.Session, m *model.Model) error) error {
	j.losses = map[int]float64{}
	job := &seattest.Job{Ranks: j.ranks, Heard: j.heard, Saves: control.Checkpointing{Dir: j.dir, Resume: true, Every: 2, Keep: 9}, Main: func(ctx context.Context) error {
		m, err := model.Of(nn.Net{Input: nn.Shape{4}, Layer: nn.GPT{Vocabulary: 7, Width: max(j.width, 6), Heads: 3, Blocks: 2}, Loss: nn.CrossEntropy{}, Seed: 1})
		if err != nil {
			return err
		}
		state := &worker.State{Model: m, Optimizer: &optimizer.SGD{Momentum: 0.9}, Rate: func(int, int) float64 { return 0.02 }, Average: 0.5, Split: j.split, Stages: j.stages}
		if j.muon {
			state.Optimizer = &optimizer.Muon{}
		}
		return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error { return program(s, m) })
	}}
	err := job.Run()
	j.said = job.Said()
	return err
}

// loop trains up to an epoch, and leaves the loop when body says false.
func (j *tale) loop(s *worker.Session, epochs int, body func() bool) error {
	for step := range s.Steps(worker.Sampler{Samples: 32, Batch: 16, Epochs: epochs, Seed: 1}) {
		loss, err := s.Train(step, taleRow)
		if err != nil {
			return err
		}
		j.mu.Lock()
		j.losses[step.Number] = loss
		j.mu.Unlock()
		if body != nil && !body() {
			break
		}
	}
	return nil
}

func (j *tale) until(t *testing.T, epochs int) *tale {
	t.Helper()
	if err := j.run(func(s *worker.Session, _ *model.Model) error { return j.loop(s, epochs, nil) }); err != nil {
		t.Fatalf("%v: %v", j, err)
	}
	return j
}

// follows wants the losses of one rank, from a step on, and no earlier ones.
func (j *tale) follows(t *testing.T, one *tale, from, to int) {
	t.Helper()
	for step := range to {
		if got, ok := j.losses[step]; ok != (step >= from) || ok && !approx.Equal(got, one.losses[step], 1e-5) {
			t.Fatalf("%v: losses %v, want those from step %d of %v", j, j.losses, from, one.losses)
		}
	}
}

func wantSameTensors(t *testing.T, what any, got, want []checkpoint.Tensor) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%v: %d tensors, want %d", what, len(got), len(want))
	}
	for i, w := range want {
		g := got[i]
		if g.Name != w.Name || !slices.Equal(g.Shape, w.Shape) || g.Data.Type != w.Data.Type {
			t.Fatalf("%v: tensor %d is %s %v, want %s %v", what, i, g.Name, g.Shape, w.Name, w.Shape)
		}
		same := slices.Equal(g.Data.Bytes, w.Data.Bytes)
		if w.Data.Type == kernels.Float32 {
			same = slices.EqualFunc(kernels.As[float32](g.Data), kernels.As[float32](w.Data), func(a, b float32) bool { return approx.Equal(a, b, 1e-4) })
		}
		if !same {
			t.Fatalf("%v: %s has other numbers than on one rank", what, w.Name)
		}
	}
}

// newestOf is a folder's newest checkpoint, with its tensors by name.
func newestOf(t *testing.T, dir string) checkpoint.Found {
	t.Helper()
	a, err := checkpoint.Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	found, err := a.Latest(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(found.Tensors, func(a, b checkpoint.Tensor) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// One run goes through many divisions, an epoch in each, and keeps to the losses and the state of one rank.
func TestCheckpointsResumeInAnyDivision(t *testing.T) {
	jobs := []*tale{
		{ranks: 8, split: 2, stages: 2},
		{ranks: 1},
		{ranks: 8, split: 2, stages: 2},
		{ranks: 3, split: 3},
		{ranks: 16, split: 2, stages: 2},
		{ranks: 3},
		{ranks: 3, stages: 3},
		{ranks: 3, split: 2},
	}
	one, dir := (&tale{ranks: 1, dir: t.TempDir()}).until(t, len(jobs)), t.TempDir()
	for i, j := range jobs {
		j.dir = dir
		j.until(t, i+1).follows(t, one, 2*i, 2*i+2)
	}
	wantSameTensors(t, "the last checkpoint", newestOf(t, dir).Tensors, newestOf(t, one.dir).Tensors)
}

func TestADamagedPartIsPassedOver(t *testing.T) {
	one, dir := (&tale{ranks: 1}).until(t, 3), t.TempDir()
	(&tale{ranks: 2, split: 2, dir: dir}).until(t, 1)
	(&tale{ranks: 2, split: 2, dir: dir}).until(t, 2)
	files, _ := filepath.Glob(filepath.Join(newestOf(t, dir).Path, "model-00002-*"))
	file, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	file[len(file)-1] ^= 0x40
	if err := os.WriteFile(files[0], file, 0o600); err != nil {
		t.Fatal(err)
	}
	j := (&tale{ranks: 3, split: 3, dir: dir}).until(t, 3)
	j.follows(t, one, 2, 6)
	if !strings.Contains(strings.Join(j.said, "\n"), "SHA-256 differs") {
		t.Errorf("said %q, want why a checkpoint was skipped", j.said)
	}
	other := &tale{ranks: 2, split: 2, width: 12, dir: dir}
	if err := other.run(func(*worker.Session, *model.Model) error { return nil }); !errors.Is(err, checkpoint.ErrMismatch) {
		t.Errorf("another model resumed with %v, want ErrMismatch", err)
	}
}

func TestResumingWithAnotherOptimizerNamesTheCause(t *testing.T) {
	dir := t.TempDir()
	(&tale{ranks: 1, dir: dir}).until(t, 1)
	for _, ranks := range []int{1, 2} {
		for width, want := range map[int]string{6: "doesn't fit this *optimizer.Muon: resume with", 12: "from another model"} {
			j := &tale{ranks: ranks, split: ranks, width: width, muon: true, dir: dir}
			err := j.run(func(*worker.Session, *model.Model) error { return nil })
			if !errors.Is(err, checkpoint.ErrMismatch) || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, width %d: %v, want an ErrMismatch with %q", j, width, err, want)
			}
		}
	}
}

// A part without a twin comes from the checkpoint, and all others go back to it.
func TestALostPartComesFromTheCheckpoint(t *testing.T) {
	one, dir := (&tale{ranks: 1}).until(t, 3), t.TempDir()
	(&tale{ranks: 2, split: 2, dir: dir}).until(t, 1)
	var once sync.Once
	j := &tale{ranks: 2, split: 2, dir: dir, heard: func(j *seattest.Job, _ control.Report) { once.Do(func() { j.Kill(0) }) }}
	j.until(t, 3).follows(t, one, 2, 6)
	if strings.Count(strings.Join(j.said, "\n"), "resumed from") != 2 {
		t.Errorf("said %q, want that it has resumed twice", j.said)
	}
}

// predicted is what a program gets of its model for one sample.
func predicted(m *model.Model) (checkpoint.Tensor, error) {
	if err := m.Compile(1); err != nil {
		return checkpoint.Tensor{}, err
	}
	copy(kernels.As[float32](m.Inputs()[0].Data), []float32{6, 0, 3, 5})
	out, err := m.Forward()
	out.Data.Bytes = slices.Clone(out.Data.Bytes)
	return checkpoint.Tensor(out), err
}

// Before, between and after loops, and after a break, rank 0 saves and predicts what one rank does.
func TestRankZeroHasTheWholeModel(t *testing.T) {
	var want []checkpoint.Tensor
	for _, j := range []*tale{{ranks: 1}, {ranks: 3, split: 3}, {ranks: 8, split: 2, stages: 2}} {
		path := filepath.Join(t.TempDir(), "model.safetensors")
		var got []checkpoint.Tensor
		var first *model.Model
		err := j.run(func(s *worker.Session, m *model.Model) error {
			for epochs := range 5 {
				if epochs > 0 {
					if err := j.loop(s, epochs, func() bool { return epochs < 3 }); err != nil {
						return err
					}
				}
				score, err := s.Evaluate(5, taleRow, func(_ int, out []float32) float64 { return float64(out[len(out)-1]) })
				if err != nil {
					return err
				}
				if s.Rank() > 0 || epochs == 4 {
					continue
				}
				out, err := predicted(m)
				if err = errors.Join(err, s.Save(path)); err != nil {
					return err
				}
				saved, _, err := checkpoint.ReadModel(path)
				if err != nil {
					return err
				}
				first, got = m, append(append(got, saved...), out, checkpoint.Tensor{Name: "score", Data: kernels.Of([]float32{float32(score)})})
			}
			return nil
		})
		if err != nil {
			t.Fatalf("%v: %v", j, err)
		}
		out, err := predicted(first) // after Run
		if err != nil {
			t.Fatalf("%v: %v", j, err)
		}
		got = append(got, out)
		if want == nil {
			want = got
		}
		wantSameTensors(t, j, got, want)
	}
}

func TestWhereTheWholeModelIsRefused(t *testing.T) {
	path, own := filepath.Join(t.TempDir(), "model.safetensors"), errors.New("the program's own")
	for _, c := range []struct {
		want   string
		rank   int
		inBody bool
		call   func(s *worker.Session, m *model.Model) error
	}{
		{"inside a loop over Steps", 0, true, func(s *worker.Session, _ *model.Model) error { return s.Save(path) }},
		{"inside a loop over Steps", 0, true, func(_ *worker.Session, m *model.Model) error { return m.Compile(1) }},
		{"inside a loop over Steps", 1, true, func(_ *worker.Session, m *model.Model) error { _, err := m.Forward(); return err }},
		{"only rank 0 has", 1, false, func(_ *worker.Session, m *model.Model) error { _, _, err := m.Score(); return err }},
		{"only rank 0 has", 1, false, func(s *worker.Session, _ *model.Model) error { s.Trained(); return nil }},
		{own.Error(), 1, true, func(*worker.Session, *model.Model) error { return own }},
	} {
		j := &tale{ranks: 2, split: 2}
		err := j.run(func(s *worker.Session, m *model.Model) (err error) {
			call := func(inBody bool) bool {
				if err == nil && inBody == c.inBody && s.Rank() == c.rank {
					err = c.call(s, m)
				}
				return err == nil
			}
			if err := j.loop(s, 1, func() bool { return call(true) }); err != nil {
				return err
			}
			call(false)
			return err
		})
		if _, saved := os.Stat(path); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") || saved == nil {
			t.Errorf("rank %d: %v, want one line with %q, and no file", c.rank, err, c.want)
		}
	}
}
