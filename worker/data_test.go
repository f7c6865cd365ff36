package worker

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

// numberedModel accepts only class indices in its second input.
type numberedModel struct{ *regression }

func (numberedModel) Indices() []Index {
	return []Index{{}, {Below: 3, Negative: true, What: "classes"}}
}

// columns is a data set that reports its widths. All of its samples have the same label.
type columns struct {
	widths []int
	label  float32
}

func (c columns) Len() int      { return 64 }
func (c columns) Widths() []int { return c.widths }
func (c columns) Row(_ int, in ...[]float32) error {
	in[1][0] = c.label
	return nil
}

// silent is a data set that does not report its widths.
type silent struct{ read Row }

func (silent) Len() int                                    { return 64 }
func (s silent) Row(sample int, inputs ...[]float32) error { return s.read(sample, inputs...) }

// Data that does not match the model is rejected before the first step, with a message that describes both.
func TestDataThatTheModelCantTake(t *testing.T) {
	third := func(_ int, in ...[]float32) error { in[2][0] = 1; return nil }
	wide := func(_ int, in ...[]float32) error { in[0][5] = 1; return nil }
	slice := func(_ int, in ...[]float32) error { clear(in[0][:7]); return nil }
	label := func(v float32) Row { return func(_ int, in ...[]float32) error { in[1][0] = v; return nil } }
	const model = "the model takes 2 inputs (values per sample: x of 5, y of 1)"
	for name, c := range map[string]struct {
		data Data
		row  Row
		want []string // empty if the data is accepted
	}{
		"it matches":                   {data: columns{[]int{5, 1}, 2}},
		"a label that doesn't count":   {data: columns{[]int{5, 1}, -1}},
		"a column too few":             {data: columns{[]int{6}, 0}, want: []string{"the data set has 1 columns (values per sample: 6)", model}},
		"a column too many":            {data: columns{[]int{5, 1, 1}, 0}, want: []string{"has 3 columns", model}},
		"a width":                      {data: columns{[]int{4, 1}, 0}, want: []string{"column 0 of the data set has 4 values per sample, but model input x takes 5", "network's input"}},
		"labels of another width":      {data: columns{[]int{5, 10}, 0}, want: []string{"column 1 of the data set has 10 values", "input y takes 1", "network's output"}},
		"a label too high":             {data: columns{[]int{5, 1}, 3}, want: []string{"has the value 3 for model input y", "there are 3 classes, from 0 to 2"}},
		"a label between two":          {data: columns{[]int{5, 1}, 0.5}, want: []string{"has the value 0.5"}},
		"a Row with an input too many": {row: third, want: []string{"index out of range [2] with length 2", model}},
		"a Row that is too wide":       {row: wide, want: []string{"index out of range [5] with length 5", model}},
		"a Row that slices too much":   {row: slice, want: []string{"out of range [:7]", model}},
		"a Row with a label too high":  {row: label(7), want: []string{"has the value 7 for model input y"}},
		"data that is too wide":        {data: silent{wide}, want: []string{"index out of range [5] with length 5", model}},
	} {
		t.Run(name, func(t *testing.T) {
			errs, _ := RunCluster(t, 1, control.Checkpointing{}, func(r *Rank) error {
				st := &State{Model: numberedModel{newRegression(5, 8, 1)}, Optimizer: &heavyBall{}, Rate: Constant(0.01)}
				return r.Run(st, func(_ context.Context, s *Session) error {
					var read []Row
					p := Sampler{Data: c.data, Batch: 8, Epochs: 1, Seed: 1}
					if c.row != nil {
						p.Data, p.Samples, read = nil, 64, []Row{c.row}
					}
					for step := range s.Steps(p) {
						if _, err := s.Train(step, read...); err != nil {
							return err
						}
					}
					if c.want != nil && s.StepsDone() > 0 {
						t.Errorf("%d steps were done", s.StepsDone())
					}
					return s.Err()
				})
			}, nil)
			if len(c.want) == 0 {
				if len(errs) > 0 {
					t.Error(errs)
				}
				return
			}
			if len(errs) == 0 {
				t.Fatal("it was taken")
			}
			for _, err := range errs {
				if kind, status := classify(err); kind != control.KindData || status != control.StatusUsage {
					t.Errorf("%v: %s, status %d", err, kind, status)
				}
				for _, want := range c.want {
					if !strings.Contains(err.Error(), want) {
						t.Errorf("%v\nwant %q in it", err, want)
					}
				}
			}
		})
	}
}

// TestTrainReadsData checks that training on Data gives the same losses as reading the same samples with a Row.
func TestTrainReadsData(t *testing.T) {
	data := newWaves(50, 5)
	p := Sampler{Batch: 8, Epochs: 2, Seed: 3}
	run := func(p Sampler, accumulate int, read ...Row) (losses []float64) {
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01), Accumulate: accumulate}
		if err := Run(t.Context(), st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(p) {
				loss, err := s.Train(step, read...)
				if err != nil {
					return err
				}
				losses = append(losses, loss)
			}
			return s.Err()
		}); err != nil {
			t.Fatal(err)
		}
		return losses
	}
	p.Samples = 50
	for _, parts := range []int{1, 3} {
		want := run(p, parts, data.row)
		fed := p
		fed.Samples, fed.Data = 0, read{50, data.row}
		if got := run(fed, parts); !slices.Equal(got, want) || len(want) != 14 {
			t.Errorf("in %d parts: losses %v, want %v", parts, got, want)
		}
	}
}

type read struct {
	n   int
	row Row
}

func (d read) Len() int { return d.n }

func (d read) Row(sample int, inputs ...[]float32) error { return d.row(sample, inputs...) }

func TestTrainIsToldOnceHowToRead(t *testing.T) {
	data := newWaves(50, 5)
	for _, c := range []struct {
		p    Sampler
		read []Row
		want string
	}{
		{Sampler{Samples: 50}, nil, "pass exactly one, or set the sampler's Data"},
		{Sampler{Samples: 50}, []Row{nil}, "pass exactly one, or set the sampler's Data"},
		{Sampler{Data: read{50, data.row}}, []Row{data.row}, "use only one of them"},
		{Sampler{Data: read{50, data.row}, Samples: 51}, nil, "Samples is 51, but Data has 50"},
		{Sampler{Data: read{0, data.row}}, nil, "its Data has no samples"},
		{Sampler{Data: read{50, data.row}, Readers: -1}, nil, "Readers is -1"},
	} {
		c.p.Batch, c.p.Epochs = 10, 1
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01)}
		err := Run(t.Context(), st, func(_ context.Context, s *Session) error {
			for step := range s.Steps(c.p) {
				if _, err := s.Train(step, c.read...); err != nil {
					return err
				}
			}
			return s.Err()
		})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.p, err, c.want)
		}
	}
}
