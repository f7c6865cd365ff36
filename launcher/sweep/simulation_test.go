package sweep

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// A landscape is a synthetic objective: the loss is a function of the hyperparameters and the number of epochs. NaN
// means that the trial diverged.
type landscape struct {
	name string
	args []string
	loss func(values []string, epochs float64) float64
}

func parsed(text string) float64 {
	x, _ := strconv.ParseFloat(text, 64)
	return x
}

// The minimum loss of each landscape is 0, in the limit of infinite epochs.
var landscapes = []landscape{
	{"rate and width", []string{"--lr", "0.0001..1log", "--hidden", "64,128,256"}, func(v []string, epochs float64) float64 {
		lr := math.Log10(parsed(v[0]))
		if lr > -0.4 {
			return math.NaN()
		}
		// A high learning rate looks better early on, and a wide network looks worse.
		return 0.2*square(lr+1.7) + 0.05*math.Log2(256/parsed(v[1])) + (0.1*-lr+0.0002*parsed(v[1]))/epochs
	}},
	{"coupled rate and momentum", []string{"--lr", "0.0001..1log", "--momentum", "0.0..0.99", "--decay", "1e-6..0.1log", "--batch", "16..256log"}, func(v []string, epochs float64) float64 {
		step := math.Log10(parsed(v[0]) / (1 - parsed(v[1])) * 64 / parsed(v[3]))
		if step > 0.5 {
			return math.NaN()
		}
		return 0.2*square(step+1) + 0.03*square(math.Log10(parsed(v[2]))+3.5) + 0.1*square(parsed(v[1])-0.8) + 0.1*(1-step)/epochs
	}},
	{"choices and idle flags", []string{"--opt", "sgd,adam,lamb,rms", "--lr", "1e-5..1log", "--drop", "0.0..0.8", "--a", "1..100", "--b", "0.0..1", "--c", "x,y"}, func(v []string, epochs float64) float64 {
		k := slices.Index([]string{"sgd", "adam", "lamb", "rms"}, v[0])
		return []float64{0.1, 0, 0.15, 0.2}[k] + 0.15*square(math.Log10(parsed(v[1]))-[]float64{-1.5, -3, -2.5, -3}[k]) + square(parsed(v[2])-0.3) + 0.3/epochs
	}},
}

func newStudy(t testing.TB, p Plan, trials int) *study {
	t.Helper()
	s, err := p.study(trials)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func mustApply(t testing.TB, s *study, e event) {
	t.Helper()
	if err := s.apply(e); err != nil {
		t.Fatal(err)
	}
}

// simulate runs a study to completion on some slots, with running trials finishing in random order. It calls each
// before it applies an event.
func simulate(t testing.TB, s *study, slots int, result func(*trial) event, each func(event)) {
	random := rand.New(rand.NewPCG(s.Seed, 1<<40))
	var running []*trial
	for {
		for len(running) < slots {
			e, ok := s.next()
			if !ok {
				break
			}
			each(e)
			mustApply(t, s, e)
			running = append(running, s.trials[e.Trial-1])
		}
		if len(running) == 0 {
			return
		}
		at := random.IntN(len(running))
		e := result(running[at])
		e.Trial = running[at].number
		running = slices.Delete(running, at, at+1)
		each(e)
		mustApply(t, s, e)
	}
}

func valued(value float64) event {
	if math.IsNaN(value) {
		return event{Event: failed, Kind: control.KindNonFinite, Cause: "diverged"}
	}
	return event{Event: reached, Value: &value, Curve: []sample{{1, value}}}
}

// search returns the best trial's asymptotic loss and the number of epochs trained, both averaged over seeds.
// Measurements are noisy.
func (l landscape) search(t testing.TB, sampler string, trials, slots int) (regret, epochs float64) {
	const seeds = 100
	for seed := range uint64(seeds) {
		s := newStudy(t, Plan{Args: l.args, ASHA: "1:27", Sampler: sampler, Seed: seed}, trials)
		noise := rand.New(rand.NewPCG(seed, 1<<41))
		simulate(t, s, slots, func(tr *trial) event {
			until := float64(s.rungs[tr.rung])
			epochs += until
			if tr.rung > 0 {
				epochs -= float64(s.rungs[tr.rung-1])
			}
			return valued(l.loss(s.space.values(tr.point), until) + 0.02*noise.NormFloat64()/math.Sqrt(until))
		}, func(event) {})
		regret += l.loss(s.space.values(s.best().point), math.Inf(1))
	}
	return regret / seeds, epochs / seeds
}

// TPE proposes better trials, so more of them are promoted. Random search gets more trials to equalize the total
// epochs.
func TestTheModelBeatsRandomSearch(t *testing.T) {
	testsize.Long(t)
	const epochsPerRandomTrial = 3.7
	for _, slots := range []int{1, 4} {
		sum := 0.0
		for _, l := range landscapes {
			ours, spent := l.search(t, "tpe", 30, slots)
			random, theirs := l.search(t, "random", int(math.Ceil(spent/epochsPerRandomTrial)), slots)
			t.Logf("%s, %d slots: regret %.4f in %.0f epochs; random %.4f in %.0f", l.name, slots, ours, spent, random, theirs)
			if ours >= random || spent > theirs {
				t.Errorf("%s, %d slots: want less regret, in no more epochs", l.name, slots)
			}
			sum += ours / random
		}
		if mean := sum / float64(len(landscapes)); mean > 0.75 {
			t.Errorf("%d slots: %.2f of random search's regret, want 0.75 at most", slots, mean)
		}
	}
}

func square(x float64) float64 { return x * x }
