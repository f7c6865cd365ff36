package sweep

import (
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/launcher/internal/subjob"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// trainingLoss is the metric that stands for the mean loss of an epoch.
const trainingLoss = "loss"

// curve is a metric by epoch, as far as a trial's --metrics have told it.
type curve struct {
	metric string
	read   int64 // bytes
	step   int   // the highest
	epoch  int   // of that step
	means  map[int]mean
	losses bool // the program tells its loss
}

// mean is a weighted one.
type mean struct{ sum, weight float64 }

// follow takes in the lines that a file has gained.
func (c *curve) follow(path string) { c.read = subjob.ReadSteps(path, c.read, c.add) }

// add takes in a step. One that is done again after a loss or a pause counts once.
func (c *curve) add(m journal.Metrics) {
	if c.means == nil {
		c.means = map[int]mean{}
	}
	if m.Values.Has(c.metric) {
		epoch := m.Epoch
		// What a Python program reports between two epochs comes with the first step of the second.
		if _, has := c.means[c.epoch]; epoch > c.epoch && c.epoch > 0 && !has {
			epoch = c.epoch
		}
		c.means[epoch] = mean{(*m.Values)[c.metric], 1}
	}
	if m.Step <= c.step {
		return
	}
	c.step, c.epoch, c.losses = m.Step, m.Epoch, c.losses || m.Loss != nil
	if c.metric != trainingLoss || m.Skipped {
		return
	}
	was, weight := c.means[m.Epoch], float64(max(m.Samples, 1))
	switch {
	case m.Loss != nil:
		c.means[m.Epoch] = mean{was.sum + *m.Loss*weight, was.weight + weight}
	case c.losses && (m.Samples > 0 || was.weight == 0): // else it is a step that has no loss to tell
		c.means[m.Epoch] = mean{math.NaN(), 1}
	}
}

// samples are the values up to an epoch, in order; for 0, all of them.
func (c *curve) samples(last int) (all []sample) {
	for _, epoch := range slices.Sorted(maps.Keys(c.means)) {
		if m := c.means[epoch]; last == 0 || epoch <= last {
			all = append(all, sample{epoch, m.sum / m.weight})
		}
	}
	return all
}
