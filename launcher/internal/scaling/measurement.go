package scaling

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// Split is the time breakdown of an average step, in milliseconds, averaged over the ranks.
type Split struct {
	Compute   float64 `json:"compute"` // the forward and backward pass
	Optimizer float64 `json:"optimizer"`
	Comm      float64 `json:"comm"` // communication that the backward pass does not hide
	Wait      float64 `json:"wait"` // waiting for the slowest rank
	Input     float64 `json:"input"`
	Other     float64 `json:"other"` // the program's own code between steps
}

func (s Split) total() float64 { return s.Compute + s.Optimizer + s.Comm + s.Wait + s.Input + s.Other }

func (s Split) times(factor float64) Split {
	return Split{s.Compute * factor, s.Optimizer * factor, s.Comm * factor, s.Wait * factor, s.Input * factor, s.Other * factor}
}

// A measurement holds the average step time and batch size of one benchmark job.
type measurement struct {
	variant
	setups  []control.Setup // one per rank
	step    Split
	batch   int     // the largest global batch; 0 if the program reports no samples
	samples float64 // per step on average; if samples are not reported, each rank's batch counts as one
}

// measure averages a job's steps after the warm-up. It reports false if none of them can be timed.
func measure(v variant, setups []control.Setup, steps []journal.Metrics, warmup int) (measurement, bool) {
	counted := slices.ContainsFunc(steps, func(s journal.Metrics) bool { return s.Step > warmup && s.Samples > 0 })
	m, n := measurement{variant: v, setups: setups}, 0.0
	for i, s := range steps {
		startsUp := i == 0 || s.Generation != steps[i-1].Generation // the first step of any generation includes startup time
		if s.Step <= warmup || startsUp || counted && s.Samples == 0 {
			continue
		}
		n++
		m.batch, m.samples = max(m.batch, s.Samples), m.samples+float64(s.Samples)
		m.step.Compute += s.ComputeMS
		m.step.Optimizer += s.OptimizerMS
		m.step.Comm += s.CommMS
		m.step.Wait += s.WaitMS
		m.step.Input += s.InputMS
		m.step.Other += s.OtherMS + s.SaveMS
	}
	if m.step.total() <= 0 {
		return m, false
	}
	m.step, m.samples = m.step.times(1/n), m.samples/n
	if !counted {
		m.samples = float64(v.ranks)
	}
	return m, true
}

// perSecond returns the job's throughput in samples per second.
func (m measurement) perSecond() float64 { return 1000 * m.samples / m.step.total() }
