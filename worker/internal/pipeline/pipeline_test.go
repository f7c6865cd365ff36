package pipeline

import (
	"errors"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// scaler is a stage that multiplies its input by a weight. The input of micro-batch i is i+1, and the loss is the
// output of the last stage. It is both the Model and the Step.
type scaler struct {
	Model
	weight, sample float32
	inputs         map[int]float32 // by slot
	gradient       float32
	marks          [][2]bool // first and last, for each gradient term
}

func (s *scaler) Load(micro int, _ bool) { s.sample = float32(micro + 1) }
func (s *scaler) Forwarded(int, bool)    {}
func (s *scaler) Reverse(int)            {}

func (s *scaler) Gradient(_ int, grad []float32, first, last bool) {
	s.gradient += grad[0]
	s.marks = append(s.marks, [2]bool{first, last})
}

func (s *scaler) ForwardChunk(_, slot int, in []float32) ([]float32, float64, error) {
	if s.weight == firstWeight {
		in = []float32{s.sample}
	}
	s.inputs[slot] = in[0]
	if s.weight == lastWeight {
		return nil, float64(s.weight * in[0]), nil
	}
	return []float32{s.weight * in[0]}, 0, nil
}

func (s *scaler) BackwardChunk(_, slot int, gradOut []float32, ready func(int, []float32)) ([]float32, error) {
	if s.weight == lastWeight {
		gradOut = []float32{1}
	}
	ready(0, []float32{gradOut[0] * s.inputs[slot]})
	return []float32{gradOut[0] * s.weight}, nil
}

const firstWeight, lastWeight = 2, 4

func TestTrain(t *testing.T) {
	const stages, microBatches, loss = 3, 3, (1 + 2 + 3) * 2 * 3 * 4
	schedule, err := topology.Pipeline(topology.OneForwardOneBackward, stages, 1, microBatches)
	if err != nil {
		t.Fatal(err)
	}
	collectivetest.Run(t, stages, func(t testing.TB, rank int, c *collective.Comm) {
		m, activity := &scaler{weight: float32(firstWeight + rank), inputs: map[int]float32{}}, new(steptime.Activity)
		s, err := Open(c, m, 1, microBatches, activity)
		if err != nil {
			t.Errorf("stage %d: %v", rank, err)
			return
		}
		in, out := min(rank, 1), min(stages-1-rank, 1)
		s.SetChunks([]Chunk{{In: in, GradIn: in, Out: out, GradOut: out, Params: []int{0}}})
		var timer steptime.Timer
		timer.Open(activity)
		got, err := s.Train(&schedule, m, &timer)
		if err := errors.Join(err, c.Barrier(), s.Close()); err != nil {
			t.Errorf("stage %d: %v", rank, err)
		}
		if want := float64(loss * (1 - out)); got != want || m.gradient != loss/m.weight {
			t.Errorf("stage %d: loss %v and gradient %v, want %v and %v", rank, got, m.gradient, want, loss/m.weight)
		}
		if want := [][2]bool{{true, false}, {false, false}, {false, true}}; !slices.Equal(m.marks, want) {
			t.Errorf("stage %d: the gradient terms are marked as first and last %v, want %v", rank, m.marks, want)
		}
	})
}
