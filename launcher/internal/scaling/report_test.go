package scaling

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/launcher/journal"
)

var update = flag.Bool("update", false, "write the golden files")

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s differs (%v); run with -update and look at the difference. Got:\n%s", path, err, got)
	}
}

// cluster describes the simulated hosts of a job.
type cluster struct {
	perHost, cores int
	oneMachine     bool
}

func (c cluster) setups(ranks int) (all []control.Setup) {
	for rank := range ranks {
		s := control.Setup{Host: fmt.Sprint("h", 1+rank/c.perHost), Cores: c.cores, MachineCores: c.cores, Bytes: 100e6}
		if !c.oneMachine {
			s.Machine = s.Host
		} else {
			s.Machine = "m"
		}
		if ranks > c.perHost {
			s.GBps = 1
		}
		all = append(all, s)
	}
	return all
}

// simulate runs a plan with step timings from the function step. If the plan has repeats, each job is 1 % slower
// than the previous one.
func simulate(t *testing.T, plan Plan, c cluster, step func(variant) journal.Metrics) (done []measurement) {
	t.Helper()
	for i, v := range plan.schedule() {
		m := step(v)
		var steps []journal.Metrics
		for m.Step = 1; m.Step <= plan.Warmup+plan.Steps; m.Step++ {
			steps = append(steps, m)
		}
		steps[0].OtherMS, steps[plan.Warmup-1].ComputeMS = 9000, 9000
		got, ok := measure(v, c.setups(v.ranks), steps, plan.Warmup)
		if !ok {
			t.Fatalf("%v has no timed steps", v)
		}
		if plan.Repeats > 1 {
			got.step = got.step.times(1 + float64(i)/100)
		}
		done = append(done, got)
	}
	return done
}

func planOf(ranks ...int) Plan {
	return Plan{Program: "train.go", Ranks: ranks, Algorithms: []string{"auto"}, Warmup: 2, Steps: 4, Repeats: 1, Threads: 1}
}

// ringMS is the time of a ring all-reduce of 100 MB between hosts at 1 GB/s.
func ringMS(ranks int) float64 { return 200 * float64(ranks-1) / float64(ranks) }

func TestReports(t *testing.T) {
	compared := planOf(1, 2, 4)
	compared.Algorithms, compared.Weak, compared.Repeats = []string{"ring", "tree"}, true, 3
	repeated := planOf(1, 2, 4)
	repeated.Repeats = 2
	for name, x := range map[string]struct {
		plan    Plan
		cluster cluster
		jobs    int // number of completed jobs; 0 for all
		step    func(variant) journal.Metrics
	}{
		"algorithms": {compared, cluster{1, 8, false}, 0, func(v variant) journal.Metrics {
			comm := ringMS(v.ranks)
			if v.algorithm == "tree" {
				comm = 200 * math.Log2(float64(v.ranks))
			}
			return journal.Metrics{Samples: 64 * v.ranks, ComputeMS: 400, OptimizerMS: 20, InputMS: 8, CommMS: comm}
		}},
		"shared-machine": {repeated, cluster{1, 2, true}, 0, func(v variant) journal.Metrics {
			return journal.Metrics{Samples: 256, ComputeMS: 4000 / float64(min(v.ranks, 2)), CommMS: ringMS(v.ranks)}
		}},
		"interrupted-without-samples": {repeated, cluster{4, 4, false}, 2, func(v variant) journal.Metrics {
			return journal.Metrics{ComputeMS: 100, WaitMS: 30 * float64(v.ranks-1)}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			done := simulate(t, x.plan, x.cluster, x.step)
			if x.jobs > 0 {
				done = done[:x.jobs]
			}
			r := summarize(x.plan, done)
			var text, svg bytes.Buffer
			if err := r.writeText(&text); err != nil {
				t.Fatal(err)
			}
			golden(t, name+".txt", text.Bytes())
			if err := r.drawSVG(&svg); err != nil {
				t.Fatal(err)
			}
			if name == "algorithms" {
				golden(t, name+".svg", svg.Bytes())
			}
			if _, err := json.Marshal(r); err != nil { // fails on NaN
				t.Error(err)
			}
		})
	}
}

func TestBottlenecks(t *testing.T) {
	for _, x := range []struct {
		want    string
		cluster cluster
		at4     journal.Metrics // step at 4 ranks; a single rank computes for 100 ms
	}{
		{"no bottleneck up to 4 ranks: efficiency is 96 %", cluster{4, 4, false}, journal.Metrics{ComputeMS: 25, CommMS: 1}},
		{"is communication, which takes 50 %", cluster{1, 4, false}, journal.Metrics{ComputeMS: 25, CommMS: 25}},
		{"is waiting for the slowest rank", cluster{4, 4, false}, journal.Metrics{ComputeMS: 25, CommMS: 5, WaitMS: 10}},
		{"is computation", cluster{4, 4, false}, journal.Metrics{ComputeMS: 40, CommMS: 5}},
		{"is the optimizer", cluster{4, 4, false}, journal.Metrics{ComputeMS: 25, OptimizerMS: 10}},
		{"is reading input", cluster{4, 4, false}, journal.Metrics{ComputeMS: 25, InputMS: 10}},
		{"is the program's own code", cluster{4, 4, false}, journal.Metrics{ComputeMS: 25, OtherMS: 10}},
		{"is the CPU: with 4 ranks on the 2 cores of h1", cluster{4, 2, false}, journal.Metrics{ComputeMS: 25, CommMS: 200}},
		{"CPU: with 4 ranks on the 2 cores that hosts", cluster{1, 2, true}, journal.Metrics{ComputeMS: 25, CommMS: 30}},
		{"is communication", cluster{1, 2, true}, journal.Metrics{ComputeMS: 50, CommMS: 200}},
	} {
		plan := planOf(1, 4)
		plan.Predict = Sizes{}
		r := summarize(plan, simulate(t, plan, x.cluster, func(v variant) journal.Metrics {
			m := x.at4
			if v.ranks == 1 {
				m = journal.Metrics{ComputeMS: 100}
			}
			m.Samples = 64
			return m
		}))
		if !strings.Contains(r.Bottleneck, x.want) {
			t.Errorf("%+v: %q, want %q", x.at4, r.Bottleneck, x.want)
		}
	}
}

func TestScalingFollowsTheReportedSamples(t *testing.T) {
	for _, x := range []struct {
		weak          bool
		batches       [2]int // at 1 and 3 ranks
		scaling, note string
	}{
		{false, [2]int{100, 99}, strong, ""},
		{true, [2]int{64, 192}, weak, ""},
		{false, [2]int{64, 192}, weak, "weak scaling even without --weak"},
		{true, [2]int{64, 64}, strong, "strong scaling despite --weak"},
		{false, [2]int{64, 128}, mixed, "Nothing is predicted"},
	} {
		plan := planOf(1, 3)
		plan.Weak = x.weak
		r := summarize(plan, simulate(t, plan, cluster{4, 4, false}, func(v variant) journal.Metrics {
			return journal.Metrics{Samples: x.batches[v.ranks/3], ComputeMS: 1}
		}))
		notes := strings.Join(r.Notes, "\n")
		if r.Scaling != x.scaling || !strings.Contains(notes, x.note) || x.note == "" && strings.Contains(notes, "--weak") {
			t.Errorf("%+v: %s scaling, and notes %q", x, r.Scaling, notes)
		}
	}
}

// TestPredictionsMatchTheRingFormula predicts sizes above and between the measured ones.
func TestPredictionsMatchTheRingFormula(t *testing.T) {
	for _, x := range []struct {
		weak     bool
		hiddenMS float64 // all-reduce time hidden at every size; negative for overhead
	}{{true, 0}, {true, 60}, {true, -30}, {false, 0}} {
		step := func(v variant) journal.Metrics {
			m := journal.Metrics{Samples: 1024, ComputeMS: 800 / float64(v.ranks), OptimizerMS: 10}
			m.CommMS = ringMS(v.ranks) - x.hiddenMS
			if x.weak {
				m.Samples, m.ComputeMS = 64*v.ranks, 800
			}
			return m
		}
		plan := planOf(2, 8)
		plan.Algorithms, plan.Predict = []string{"ring"}, Sizes{4, 8, 32}
		var sizes []int
		for _, p := range summarize(plan, simulate(t, plan, cluster{1, 4, false}, step)).Points {
			if !p.Predicted {
				continue
			}
			sizes = append(sizes, p.Ranks)
			m := step(p.variant())
			want := 1000 * float64(m.Samples) / (m.ComputeMS + m.OptimizerMS + m.CommMS)
			if !approx.Close(p.PerSecond, want, 0.01) {
				t.Errorf("%+v: %d ranks: %.1f samples/s, want %.1f", x, p.Ranks, p.PerSecond, want)
			}
		}
		if !slices.Equal(sizes, []int{4, 32}) {
			t.Errorf("%+v: sizes %v are predicted, want 4 and 32", x, sizes)
		}
	}
}

func TestRepeatsAreInterleaved(t *testing.T) {
	plan := planOf(1, 2)
	plan.Algorithms, plan.Repeats = []string{"ring", "tree"}, 2
	const want = "[1 rank 2 ranks with ring 2 ranks with tree 2 ranks with tree 2 ranks with ring 1 rank]"
	if got := fmt.Sprint(plan.schedule()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
