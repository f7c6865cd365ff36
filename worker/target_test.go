package worker

import (
	"context"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/kernels"
)

func TestTargetCandidates(t *testing.T) {
	x, number := modelInput{width: 10, feature: true}, modelInput{width: 1}
	classes, oneHot := modelInput{width: 1, classes: true}, modelInput{width: 10}
	for name, c := range map[string]struct {
		inputs []modelInput
		output int
		want   []int
	}{
		"a value and a weight":         {[]modelInput{x, number, number}, 1, []int{1, 2}},
		"one-hot and a weight":         {[]modelInput{x, oneHot, number}, 10, []int{1}},
		"classes and a weight":         {[]modelInput{x, classes, number}, 10, []int{1}},
		"soft labels and classes":      {[]modelInput{x, oneHot, classes}, 10, []int{2}},
		"two features and some number": {[]modelInput{x, x, number}, 10, []int{2}},
		"nothing fits":                 {[]modelInput{x, x, oneHot}, 3, nil},
	} {
		if got := targetCandidates(c.inputs, c.output); !slices.Equal(got, c.want) {
			t.Errorf("%s: inputs %v, want %v", name, got, c.want)
		}
	}
}

// thirdInput is a custom model with one extra input.
type thirdInput struct {
	*regression
	data []float32
}

func (m *thirdInput) Compile(rows int) error {
	m.data = make([]float32, rows)
	return m.regression.Compile(rows)
}

func (m *thirdInput) Inputs() []Tensor {
	return append(m.regression.Inputs(), Tensor{Name: "weight", Shape: []int{m.rows, 1}, Data: kernels.Of(m.data)})
}

func TestAmbiguousTargetOfAnyModelIsRefused(t *testing.T) {
	data := rowsOf{8, twoClasses(0)}
	j := seattest.Job{Ranks: 2, Main: func(ctx context.Context) error {
		st := &State{Model: &thirdInput{regression: newRegression(5, 8, 1)}, Optimizer: &heavyBall{}, Rate: Constant(0)}
		st.Validation = validationOn(data)
		return Run(ctx, st, func(_ context.Context, s *Session) error { return s.Fit(Sampler{Data: data, Batch: 4, Epochs: 1}) })
	}}
	wantRefusal(t, j.Run(), control.StatusUsage, "set Validation.Target to one of y, weight")
}
