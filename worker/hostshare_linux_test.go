package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/hostshare"
)

// relocated is a regression model that implements Relocatable.
type relocated struct{ *regression }

func (m relocated) Relocate(move func([]float32) []float32) error {
	m.w1, m.w2, m.rows = move(m.w1), move(m.w2), 0
	return nil
}

// slowing is SGD with momentum on an optim.Unit. It divides the rate by its step counter, so that the counter
// affects the result.
type slowing struct {
	unit  optim.Unit
	steps []int64
	v     [][]float32
}

func (o *slowing) Init(params []Tensor) (state []Tensor, _ error) {
	o.unit, o.steps = new(optim.Processor), []int64{0}
	for i, p := range params {
		o.v = append(o.v, make([]float32, p.Data.Len()))
		state = append(state, Tensor{Name: "v." + p.Name, Shape: p.Shape, Data: kernels.Of(o.v[i])})
	}
	return append(state, Tensor{Name: "step", Shape: []int{1}, Data: kernels.Of(o.steps)}), nil
}

func (o *slowing) RunOn(u optim.Unit)                     { o.unit = u }
func (o *slowing) Step(rate float64, p, g []Tensor) error { return o.StepScaled(rate, 1, p, g) }

func (o *slowing) StepScaled(rate, factor float64, params, grads []Tensor) error {
	o.steps[0]++
	u := optim.Momentum{Factor: float32(factor), Momentum: 0.9, Fresh: 1, Rate: float32(rate) / float32(o.steps[0])}
	for i, p := range params {
		o.unit.Momentum(u, kernels.As[float32](p.Data), optim.Gradient{Data: kernels.As[float32](grads[i].Data)}, o.v[i])
	}
	return nil
}

func (o *slowing) Relocate(move func([]float32) []float32) error {
	for i := range o.v {
		o.v[i] = move(o.v[i])
	}
	return nil
}

// mortalLog provides points at which a test can kill a rank: before a step is committed, before the rank writes its
// share, and before and after each piece.
type mortalLog struct {
	hostshare.Log
	point func()
}

func (l mortalLog) Reset()      { l.point(); l.Log.Reset() }
func (l mortalLog) Pieces() int { l.point(); return l.Log.Pieces() }
func (l mortalLog) Run(i int)   { l.point(); l.Log.Run(i); l.point() }

// waveRows adapts waves for use as Validation.Data.
type waveRows struct{ *waves }

func (w waveRows) Len() int                             { return len(w.y) }
func (w waveRows) Row(i int, inputs ...[]float32) error { return w.row(i, inputs...) }

// A hostJob trains four steps, with one rank per letter of hosts. Each batch has one sample, so that the result
// does not depend on the order of the ranks.
type hostJob struct {
	hosts  string
	shared bool
	saves  control.Checkpointing
	point  func(r *Rank, st *State) // see mortalLog
	before func(r *Rank, st *State, step int)
}

// run returns the score of the best weights followed by the final state, which must be the same on all ranks.
func (j hostJob) run(t *testing.T) ([]byte, *Cluster) {
	t.Helper()
	data := newWaves(4, 5)
	var mu sync.Mutex
	ends := map[int][]byte{}
	errs, c := RunCluster(t, len(j.hosts), j.saves, func(r *Rank) (err error) {
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v", p)
			}
		}()
		r.P.self.Host, r.P.guards.VerifyEvery = j.hosts[r.Slot:][:1], 1
		distance := func(output, target []float32) float64 {
			return float64((output[0] - target[0]) * (output[0] - target[0]))
		}
		st := &State{
			Model: relocated{newRegression(5, 900, 1)}, Optimizer: &slowing{}, Rate: Constant(0.001), ShareState: j.shared, Average: 0.5, ClipNorm: 1,
			Validation: Validation{Data: waveRows{newWaves(1, 5)}, Every: 1, KeepBest: true, Minimize: "distance"},
		}
		st.Validation.Metrics = map[string]Metric{"distance": distance}
		if j.point != nil {
			if err := st.prepare(); err != nil {
				return err
			}
			st.host.Log = mortalLog{st.host.Log, func() { j.point(r, st) }}
		}
		var score float64
		err = r.Run(st, func(_ context.Context, s *Session) (err error) {
			defer func() { // recover the panic of a killed rank, so that its goroutines exit as after an error
				if p := recover(); p != nil {
					err = fmt.Errorf("panic: %v", p)
				}
			}()
			for step := range s.Steps(Sampler{Samples: 4, Batch: 1, Epochs: 1}) {
				if j.before != nil {
					j.before(r, st, step.Number)
				}
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
			}
			score, err = s.Evaluate(1, data.row, func(_ int, out []float32) float64 { return float64(out[0]) })
			return err
		})
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			ends[r.Slot] = fmt.Append(nil, score)
			for _, t := range st.all {
				ends[r.Slot] = append(ends[r.Slot], t.Data.Bytes...)
			}
		}
		return err
	}, nil)
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	for slot := range j.hosts {
		if !slices.Equal(ends[slot], ends[0]) {
			t.Fatalf("slot %d ends with another state than slot 0", slot)
		}
	}
	return ends[0], c
}

// TestSharedStateOutlivesItsRanks kills each rank at each point of an update. The result must be bit-identical to
// that of a single rank without ShareState.
func TestSharedStateOutlivesItsRanks(t *testing.T) {
	testsize.Long(t)
	want, _ := hostJob{hosts: "a"}.run(t)
	if got, _ := (hostJob{hosts: "a", shared: true}).run(t); !slices.Equal(got, want) {
		t.Error("a rank alone ends with other bits")
	}
	for _, hosts := range []string{"aa", "aab"} {
		for slot := range hosts {
			for point, killed := int64(1), true; killed; point++ {
				var points atomic.Int64
				got, _ := hostJob{hosts: hosts, shared: true, point: func(r *Rank, st *State) {
					if r.Slot == slot && st.step == 2 && points.Add(1) == point {
						r.cluster.Kill(slot)
						panic("killed")
					}
				}}.run(t)
				killed = points.Load() >= point
				if !slices.Equal(got, want) {
					t.Fatalf("hosts %s, slot %d killed at point %d: other bits than without ShareState", hosts, slot, point)
				}
			}
		}
	}
}

func TestSharedStateResumes(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1}
	want, _ := hostJob{hosts: "aaa", shared: true, saves: saves}.run(t)
	saves.Resume = true
	for _, shared := range []bool{false, true} {
		trains := func(*Rank, *State, int) { t.Error("a resumed job trains again") }
		if got, _ := (hostJob{hosts: "abb", shared: shared, saves: saves, before: trains}).run(t); !slices.Equal(got, want) {
			t.Errorf("resumed with ShareState %v: other bits than were saved", shared)
		}
	}
}

// TestHostsHaveOneVoteEach flips a bit on the host that has most of the ranks.
func TestHostsHaveOneVoteEach(t *testing.T) {
	want, _ := hostJob{hosts: "a"}.run(t)
	var once sync.Once
	got, c := hostJob{hosts: "aaabc", shared: true, before: func(r *Rank, st *State, step int) {
		if step == 2 && r.Slot == 0 {
			once.Do(func() { st.model[0].Data.Bytes[2] ^= 1 })
		}
	}}.run(t)
	if !slices.Equal(got, want) || !strings.Contains(c.why, "(host a) had different values in w1") {
		t.Errorf("the same bits: %v; the generations say\n%s", slices.Equal(got, want), c.why)
	}
}

func TestShareStateRefuses(t *testing.T) {
	for want, change := range map[string]func(*State){
		"ShardOptimizer":     func(st *State) { st.ShardOptimizer = true },
		"ShardParameters":    func(st *State) { st.ShardParameters = true },
		"Split":              func(st *State) { st.Split = 2 },
		"*worker.regression": func(st *State) { st.Model = newRegression(2, 2, 1) },
		"*worker.heavyBall":  func(st *State) { st.Optimizer = &heavyBall{} },
	} {
		st := &State{Model: relocated{newRegression(2, 2, 1)}, Optimizer: &slowing{}, Rate: Constant(1), ShareState: true}
		change(st)
		if err := st.prepare(); err == nil || !strings.Contains(err.Error(), "ShareState") || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s: %v, want a refusal that names both", want, err)
		}
	}
}
