package scalars

import (
	"fmt"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

func TestCurves(t *testing.T) {
	var c Curves
	var points []Point
	for _, m := range []journal.Metrics{
		{T: 100, Generation: 1, Size: 2, Step: 1, Loss: new(3.0), Samples: 8, ComputeMS: 100},
		{T: 100.5, Generation: 1, Size: 2, Step: 2, Samples: 8, ComputeMS: 400, CommMS: 100, Skipped: true},
		{T: 101, Generation: 1, Size: 2, Step: 3, Loss: new(2.0), GradNorm: 7, Samples: 8, ComputeMS: 500, Values: &control.Values{"a": 1, "gorun/ranks": 9}},
		{T: 101.1, Generation: 1, Size: 2, Step: 4, ComputeMS: 10},
		{T: 101.2, Generation: 2, Size: 1, Step: 5, ComputeMS: 20}, // a window never spans generations
		{T: 101.3, Generation: 3, Size: 3, Step: 4, ComputeMS: 30}, // step 5 was rolled back
		{T: 101.4, Generation: 3, Size: 3, Step: 5, ComputeMS: 40},
	} {
		points = c.Step(points, &m)
	}
	got := map[string]string{}
	for _, p := range c.End(points, &job.Verdict{Steps: 5, Values: &control.Values{"a": 0.5}}) {
		got[p.Name] += fmt.Sprintf(" %d:%v", p.Step, p.Value)
	}
	for name, want := range map[string]string{
		"loss":                     " 1:3 3:2",
		"a":                        " 3:1",
		"program/gorun/ranks":      " 3:9",
		"gorun/grad_norm":          " 3:7",
		"gorun/ranks":              " 1:2 3:2 4:2 4:3 5:3",
		"gorun/samples_per_second": " 1:80 3:16",
		"gorun/skipped_steps":      " 3:1",
		"gorun/epoch":              "",
		"gorun.step_ms/compute":    " 1:100 3:450 4:10 4:30 5:40",
		"gorun.step_ms/comm":       " 1:0 3:50 4:0 4:0 5:0",
		"gorun.final/a":            " 5:0.5",
	} {
		if got[name] != want {
			t.Errorf("%s is%s, want%s", name, got[name], want)
		}
	}
}
