package sweep

import (
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/launcher/internal/subjob"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// trainingLoss is the name of the metric for an epoch's mean training loss.
const trainingLoss = "loss"

// A curve holds a metric's value per epoch, as read so far from a trial's --metrics file.
type curve struct {
	metric string
	read   int64 // bytes of the file read so far
	step   int   // highest step seen
	epoch  int   // epoch of that step
	means  map[int]mean
	losses bool // the program reports its loss
}

// mean is a weighted mean.
type mean struct{ sum, weight float64 }

// follow reads the new lines of a metrics file.
func (c *curve) follow(path string) { c.read = subjob.ReadSteps(path, c.read, c.add) }

// add updates the curve with the metrics of one training step. A step that is repeated after a failure or a pause
// counts only once.
func (c *curve) add(m journal.Metrics) {
	if c.means == nil {
		c.means = map[int]mean{}
	}
	if m.Values.Has(c.metric) {
		epoch := m.Epoch
		// A value that a Python program reports between two epochs arrives with the first step of the second epoch.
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
	case c.losses && (m.Samples > 0 || was.weight == 0): // otherwise the step simply has no loss to report
		c.means[m.Epoch] = mean{math.NaN(), 1}
	}
}

// samples returns the metric's value in each epoch up to and including the epoch numbered last, in order. If last
// is 0, it returns all epochs.
func (c *curve) samples(last int) (all []sample) {
	for _, epoch := range slices.Sorted(maps.Keys(c.means)) {
		if last == 0 || epoch <= last {
			m := c.means[epoch]
			all = append(all, sample{epoch, m.sum / m.weight})
		}
	}
	return all
}
