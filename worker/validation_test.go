package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
)

// wavesData adapts waves to the Data interface.
type wavesData struct{ *waves }

func (d wavesData) Len() int                              { return len(d.y) }
func (d wavesData) Row(sample int, in ...[]float32) error { return d.row(sample, in...) }

// scripted is a job whose validations have predetermined results. The third is the best, and the sixth triggers
// early stopping.
type scripted struct {
	saves control.Checkpointing
	// meddle is called on one rank, once: in the validation after a step, or in that step's loop body.
	meddle       func(r *Rank, s *Session) error
	victim, step int
	inBody       bool
}

type scriptedResult struct {
	steps      int
	validated  map[string]float64
	best, last []float32
}

func (j scripted) run(t *testing.T, reported map[int]bool) (result scriptedResult, errs []error) {
	script, data := []float64{5, 6, 3, 4, 3, 7, 1}, wavesData{newWaves(64, 5)}
	var once sync.Once
	var mu sync.Mutex
	errs, _ = RunCluster(t, 3, j.saves, func(r *Rank) error {
		var session *Session
		meddle := func(inBody bool) (err error) {
			if r.Slot == j.victim && session.StepsDone() == j.step && inBody == j.inBody {
				once.Do(func() { err = j.meddle(r, session) })
			}
			return err
		}
		m := newRegression(5, 8, 1)
		st := &State{Model: m, Optimizer: &heavyBall{}, Rate: Constant(0.01), Average: 0.5, Validation: Validation{
			Data: data, Minimize: "script", KeepBest: true, Patience: 3, Plateau: Plateau{Patience: 2},
			Metrics: Metrics{"error": AbsoluteError, "script": func(_, _ []float32) float64 {
				_ = meddle(false)
				return script[session.StepsDone()/perEpoch-1]
			}},
		}}
		r.Hear = func(report control.Report) {
			mu.Lock()
			defer mu.Unlock()
			if report.Values != nil && len(*report.Values) == 2 {
				reported[report.Step] = true
			}
		}
		return r.Run(st, func(_ context.Context, s *Session) error {
			session = s
			for step := range s.Steps(Sampler{Data: data, Batch: 8, Epochs: 7, Seed: 1}) {
				if _, err := s.Train(step); err != nil {
					return err
				}
				if err := meddle(true); err != nil {
					return err
				}
			}
			off, err := s.Evaluate(64, data.Row, func(i int, out []float32) float64 { return AbsoluteError(out, data.y[i:i+1]) })
			if err != nil {
				return err
			}
			if off != s.Validated()["error"] {
				t.Errorf("rank %d: the model that is kept has the error %v, the best had %v", s.Rank(), off, s.Validated())
			}
			if s.Rank() == 0 {
				result = scriptedResult{s.StepsDone(), s.Validated(), kernels.As[float32](s.Trained()[1].Data), m.w2}
			}
			return nil
		})
	}, nil)
	return result, errs
}

func TestValidationsAreNeitherSkippedNorRepeated(t *testing.T) {
	testsize.Long(t)
	want, errs := scripted{victim: -1}.run(t, map[int]bool{})
	if len(errs) > 0 || want.steps != 6*perEpoch || want.validated["script"] != 3 {
		t.Fatalf("undisturbed: %+v, %v", want, errs)
	}
	kill := func(r *Rank, _ *Session) error {
		r.cluster.Kill(r.Slot)
		return errors.New("killed")
	}
	jobs := map[string]scripted{}
	for _, epoch := range []int{1, 3, 5, 6} {
		for victim := range 3 {
			for _, inBody := range []bool{false, true} {
				jobs[fmt.Sprintf("rank %d is lost after epoch %d, validated %v", victim, epoch, inBody)] = scripted{meddle: kill, victim: victim, step: epoch * perEpoch, inBody: inBody}
			}
		}
		for _, early := range []int{1, 2} {
			jobs[fmt.Sprintf("stopped %d steps before the end of epoch %d", early, epoch)] = scripted{
				saves: control.Checkpointing{Dir: t.TempDir(), Keep: 1}, step: epoch*perEpoch - early, inBody: true,
				meddle: func(r *Rank, _ *Session) error { r.P.stop(); return nil },
			}
		}
	}
	jobs["rank 0 alone has missed the results"] = scripted{step: 4 * perEpoch, inBody: true, meddle: func(r *Rank, s *Session) error {
		s.st.record.counts[doneStep], s.st.record.counts[sinceBest] = 3*perEpoch, 0
		clear(s.st.record.last)
		return transport.ErrLost
	}}
	for name, j := range jobs {
		t.Run(name, func(t *testing.T) {
			reported := map[int]bool{}
			got, errs := j.run(t, reported)
			// Resume twice; by the second time the job has already stopped early.
			for j.saves.Resume = true; j.saves.Dir != "" && j.victim > -2; j.victim-- {
				got, errs = scripted{saves: j.saves, victim: -1}.run(t, reported)
			}
			if len(errs) > 0 || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v; errors %v", got, want, errs)
			}
			if steps := slices.Sorted(maps.Keys(reported)); !slices.Equal(steps, []int{8, 16, 24, 32, 40, 48}) {
				t.Errorf("validations were reported after steps %v, want one an epoch", steps)
			}
		})
	}
}

func TestTheRecordOfValidations(t *testing.T) {
	r := &record{Validation: &Validation{Maximize: "a", Patience: 4, Plateau: Plateau{2, 0.5}}, names: []string{"a"}, counts: make([]int64, recordCounts), last: []float64{0}, best: []float64{0}}
	for i, c := range []struct {
		value, factor     float64
		better, exhausted bool
	}{{math.NaN(), 1, false, false}, {-2, 1, true, false}, {-2, 1, false, false}, {-1, 1, true, false}, {-3, 1, false, false}, {math.NaN(), 0.5, false, false}, {-1, 0.5, false, false}, {-1, 0.25, false, true}} {
		r.counts[dueStep]++
		if better := r.absorb([]float64{c.value}); better != c.better || r.factor() != c.factor || r.stoppedEarly() != c.exhausted {
			t.Errorf("validation %d: better %v, factor %v, exhausted %v, want %+v", i, better, r.factor(), r.stoppedEarly(), c)
		}
	}
}

func TestValidationsThatMakeNoSense(t *testing.T) {
	data := wavesData{newWaves(4, 5)}
	for want, v := range map[string]Validation{
		"no samples":           {Patience: 3},
		"named twice":          {Data: data, Metrics: Metrics{ValidationLoss: Accuracy}},
		"is the training loss": {Data: data, Metrics: Metrics{"loss": Accuracy}},
		"is nil":               {Data: data, Metrics: Metrics{"a": nil}},
		"one of val_loss, a":   {Data: data, Metrics: Metrics{"a": Accuracy}, Maximize: "b"},
		"choose one":           {Data: data, Maximize: "a", Minimize: "a"},
		"negative":             {Data: data, Every: -1},
		"between 0 and 1":      {Data: data, Plateau: Plateau{1, 2}},
	} {
		if _, err := v.names(true); !v.used() || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestTheAverageHasNoInitialWeights(t *testing.T) {
	m := newRegression(1, 1, 1)
	st := &State{Model: m, Optimizer: &heavyBall{}, Rate: Constant(1), Average: 0.5}
	err := st.prepare()
	for _, w := range []float32{7, 14, 28} {
		m.w2[0] = w
		st.step++
		err = errors.Join(err, st.updateAverage())
	}
	if got := kernels.As[float32](st.average[1].Data)[0]; err != nil || !approx.Equal(float64(got), 21, 1e-5) {
		t.Errorf("average %v, %v: want (7 + 2·14 + 4·28) / 7 = 21", got, err)
	}
}

func TestAccuracy(t *testing.T) {
	for _, c := range []struct {
		output, target []float32
		want           float64
	}{
		{[]float32{1, 3, 2}, []float32{1}, 1},
		{[]float32{1, 3, 2}, []float32{0, 0, 1}, 0},
		{[]float32{0.7}, []float32{1}, 1},
		{[]float32{1, 0, 1, 0, 1, 0}, []float32{0, 1, -1}, 0.5},
	} {
		if got := Accuracy(c.output, c.target); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
