package worker

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/internal/badinput"
)

// based is a regression model with a frozen base that has a digest but no tensors.
type based struct {
	*regression
	digest string
}

func (m based) Base() ([]Tensor, string) { return nil, m.digest }
func (m based) Within(int64) bool        { return true }

type descent struct{}

func (descent) Init([]Tensor) ([]Tensor, error)        { return nil, nil }
func (descent) Step(float64, []Tensor, []Tensor) error { return nil }

// beside trains a job with one rank per digest, each with that digest for its frozen weights.
func beside(t *testing.T, saves control.Checkpointing, digests ...string) error {
	errs, _ := RunCluster(t, len(digests), saves, func(r *Rank) error {
		st := &State{Model: based{newRegression(2, 2, 1), digests[r.Slot]}, Optimizer: descent{}, Rate: Constant(1)}
		return r.Run(st, func(_ context.Context, s *Session) error { return idleSteps(s) })
	}, nil)
	return errors.Join(errs...)
}

func TestRanksHaveOneBase(t *testing.T) {
	err := beside(t, control.Checkpointing{}, "aaaa", "bbbb")
	if want := "rank 1 has the frozen weights bbbb, rank 0 has the frozen weights aaaa"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

func TestACheckpointKnowsItsBase(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1, Resume: true}
	for range 2 {
		if err := beside(t, saves, "aaaa"); err != nil {
			t.Fatal(err)
		}
	}
	err := beside(t, saves, "bbbb")
	if want := "trained with frozen weights aaaa, but the model has bbbb"; !badinput.Is(err) || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want bad input that says %q", err, want)
	}
}

func TestWhatWouldFit(t *testing.T) {
	const GiB = 1 << 30
	b := budget{host: 24 * GiB, ranks: 4, shared: 4 * GiB, own: 2 * GiB}
	if err := b.check(); err != nil || b.room() != 3*GiB {
		t.Errorf("%v, and room for %d bytes: want 3 GiB", err, b.room())
	}
	many := b
	many.ranks = 11
	for want, err := range map[string]error{
		"need 2.0 GiB for each of 11 ranks on this host, which has 20.0 GiB: run at most 10 per host":                        many.check(),
		"need 52.0 GiB on this host, which has 24.0 GiB: 4 rows would fit: use a smaller batch, or set State.Accumulate = 8": b.refuse(10*GiB, 16, 2),
		"use shorter samples": b.refuse(10*GiB, 2, 1),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// endless is a regression model whose Backward can be made to block until it is canceled.
type endless struct {
	*regression
	ended func() error
	waits func() <-chan struct{} // nil if Backward should not block
}

func (m *endless) EndBy(ended func() error) { m.ended = ended }

func (m *endless) Backward(ready func(int, []float32)) (float64, error) {
	if m.waits == nil {
		return m.regression.Backward(ready)
	}
	<-m.waits()
	return 0, cmp.Or(m.ended(), errors.New("the step goes on after its generation's end"))
}

func TestSurvivorsGiveUpTheirStep(t *testing.T) {
	computing := make(chan struct{})
	errs, _ := RunCluster(t, 2, control.Checkpointing{}, func(r *Rank) error {
		m := &endless{regression: newRegression(2, 2, 1)}
		return r.Run(&State{Model: m, Optimizer: descent{}, Rate: Constant(1)}, func(ctx context.Context, s *Session) error {
			m.waits = nil
			if s.Generation() == 1 && s.Rank() == 0 {
				m.waits = func() <-chan struct{} {
					close(computing)
					return ctx.Done()
				}
			}
			return idleSteps(s)
		})
	}, func(c *Cluster) {
		<-computing
		c.Kill(1)
	})
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}

func idleSteps(s *Session) error {
	for step := range s.Steps(Sampler{Samples: 4, Batch: 2, Epochs: 1}) {
		if _, err := s.Train(step, func(int, ...[]float32) error { return nil }); err != nil {
			return err
		}
	}
	return s.Err()
}
