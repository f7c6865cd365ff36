package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// privateState is a Foreign state whose tensors say which rank held them at which step.
type privateState struct {
	rank, step int
	owners     []int // of its tensors; nil if it has no snapshot
	restored   string
}

func (p *privateState) Held() (int, bool) { return p.step, p.owners != nil }
func (p *privateState) Owner(i int) int   { return p.owners[i] }

func (p *privateState) Tensors() (all []Tensor, _ error) {
	for _, owner := range p.owners {
		text := fmt.Appendf(nil, "%d:%d@%d%*s", owner, p.rank, p.step, p.step, "") // the size changes with each step
		all = append(all, Tensor{Name: fmt.Sprint("part", owner), Shape: []int{len(text)}, Data: kernels.Of(text)})
	}
	return all, nil
}

func (p *privateState) Restore(ts []Tensor) error {
	p.restored = describeParts(stored(ts))
	return nil
}

// describeParts lists the tensors of a privateState as OWNER:WRITER@STEP.
func describeParts(ts []checkpoint.Tensor) string {
	var parts []string
	for _, t := range ts {
		parts = append(parts, strings.TrimSpace(string(t.Data.Bytes)))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

func runPrivate(t *testing.T, saves control.Checkpointing, train func(*privateState, *Session) error) ([]error, *Cluster) {
	return RunCluster(t, 3, saves, func(r *Rank) error {
		r.P.self.KeepRanks = true
		p := &privateState{rank: r.Slot}
		return r.Run(&State{Foreign: p}, func(_ context.Context, s *Session) error { return train(p, s) })
	}, nil)
}

func TestCheckpointsOfPrivateState(t *testing.T) {
	for name, c := range map[string]struct {
		steps  [3]int
		owners [3][]int
		want   string
	}{
		"owners write":          {[3]int{5, 5, 5}, [3][]int{{-1, 0, 2}, {-1, 1, 0}, {-1, 2, 1}}, "-1:0@5 0:0@5 1:1@5 2:2@5"},
		"rank 0 holds nothing":  {[3]int{0, 5, 5}, [3][]int{nil, {-1, 1, 0}, {-1, 2, 1}}, "-1:1@5 0:1@5 1:1@5 2:2@5"},
		"one rank is ahead":     {[3]int{5, 6, 5}, [3][]int{{-1, 0, 2}, {-1, 1, 0}, {-1, 2, 1}}, "-1:0@5 0:0@5 1:2@5 2:2@5"},
		"one rank is behind":    {[3]int{5, 6, 6}, [3][]int{{-1, 0, 2}, {-1, 1, 0}, {-1, 2, 1}}, "-1:1@6 0:1@6 1:1@6 2:2@6"},
		"nothing is private":    {[3]int{0, 5, 5}, [3][]int{nil, {-1}, {-1}}, "-1:1@5"},
		"no step has all parts": {[3]int{0, 6, 5}, [3][]int{nil, {-1, 1, 0}, {-1, 2, 1}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}
			errs, cluster := runPrivate(t, saves, func(p *privateState, s *Session) error {
				p.step, p.owners = c.steps[p.rank], c.owners[p.rank]
				defer func() { p.owners = []int{-1} }() // a rank must not finish without a snapshot
				return s.SaveHeld()
			})
			if c.want == "" {
				if failed := cluster.failedSaves; len(errs) != 3 || len(failed) != 1 || !strings.Contains(failed[0].Error, "rank 2 at step 6") {
					t.Errorf("errors %v, and reports %+v", errs, failed)
				}
				return
			}
			more, _ := runPrivate(t, saves, func(p *privateState, s *Session) error {
				if p.owners = []int{-1}; p.rank == 0 && (p.restored != c.want || !strings.HasSuffix(c.want, fmt.Sprint(s.StepsDone()))) {
					t.Errorf("resumed at step %d with %q, want %q", s.StepsDone(), p.restored, c.want)
				}
				return nil
			})
			if err := errors.Join(append(errs, more...)...); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestLostPrivateStateRollsBack(t *testing.T) {
	const lost = "the shards of rank 2 were lost"
	for _, c := range []struct {
		saves control.Checkpointing
		want  string // the error; "" if the job resumes
	}{
		{control.Checkpointing{Dir: t.TempDir(), Every: 2}, ""},
		{control.Checkpointing{Dir: t.TempDir()}, lost + ", and there is no checkpoint: save sooner with --checkpoint-every"},
		{control.Checkpointing{}, lost + ", and there is no checkpoint: start with --checkpoint DIR"},
	} {
		errs, cluster := runPrivate(t, c.saves, func(p *privateState, s *Session) error {
			p.owners = []int{-1, p.rank, (p.rank + 1) % 3}
			if s.Generation() > 1 {
				const want = "-1:0@2 0:0@2 1:1@2 2:2@2"
				if source, held := s.Source(); held || s.StepsDone() != 2 || p.rank == source && p.restored != want {
					t.Errorf("rank %d resumed at step %d with %q, want %q", p.rank, s.StepsDone(), p.restored, want)
				}
				return nil
			}
			for range 3 {
				p.step++
				if err := s.EndStep(Outcome{Snapshot: true}, s.Comm().Barrier); err != nil {
					return err
				}
			}
			p.step, p.owners = 0, nil
			return control.StateLost(lost)
		})
		if c.want != "" {
			if len(errs) != 3 || !strings.HasSuffix(errs[0].Error(), c.want) {
				t.Errorf("errors %v, want %q", errs, c.want)
			}
			continue
		}
		if errs != nil || !strings.Contains(cluster.why, lost+": the job resumes from its checkpoint of step 2") {
			t.Errorf("errors %v, and the last generation started because of %q", errs, cluster.why)
		}
	}
}
