package scaling

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/cost/forecast"
	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/topology"
)

// maxPredictedByDefault is the largest job size, in ranks, that is predicted without --predict. It keeps the
// simulation within about a second.
const maxPredictedByDefault = 1024

// A model is a performance model that predicts step times at job sizes that were not measured. It assumes hosts
// like the measured ones, and ranks that do not share cores.
type model struct {
	scaling string
	cluster topology.Cluster // Hosts is not used
	bytes   int64            // all-reduced per step
	probed  bool             // a job has measured the network
}

// predict extrapolates the measured results to job sizes that were not measured. It also returns a note that states
// the assumptions, or why nothing could be predicted.
func predict(plan Plan, scaling string, measured []Point) (points []Point, note string) {
	sizes := plan.predictedSizes()
	anchors := slices.DeleteFunc(slices.Clone(measured), func(p Point) bool { return p.Oversubscribed })
	switch {
	case len(sizes) == 0:
		return nil, ""
	case scaling != strong && scaling != weak:
		return nil, "Nothing is predicted, because the measurements do not show how the batch would grow."
	case len(anchors) == 0:
		return nil, "Nothing is predicted, because ranks shared cores at every size."
	}
	m := newModel(scaling, measured, anchors)
	for _, ranks := range sizes {
		for _, algorithm := range plan.Algorithms {
			p, ok := m.point(anchors, variant{ranks, algorithm})
			if ok && !slices.ContainsFunc(points, func(q Point) bool { return q.variant() == p.variant() }) {
				points = append(points, p)
			}
		}
	}
	if len(points) == 0 {
		return nil, "Nothing is predicted, because the program can't run at those sizes with this batch and algorithm."
	}
	return points, m.assumptions()
}

// predictedSizes returns the job sizes to predict: those from --predict that are not measured or, by default, two
// and four times the largest measured size.
func (p Plan) predictedSizes() Sizes {
	if p.Predict != nil {
		return slices.DeleteFunc(slices.Clone(p.Predict), func(n int) bool { return slices.Contains(p.Ranks, n) })
	}
	largest := p.Ranks.largest()
	return slices.DeleteFunc(Sizes{2 * largest, 4 * largest}, func(n int) bool { return n > maxPredictedByDefault })
}

func newModel(scaling string, measured, anchors []Point) model {
	m := model{scaling: scaling}
	m.cluster, _ = topology.ParseCluster("1") // a valid description: the default network
	for _, p := range anchors {
		for _, host := range hostsOf(p.setups) {
			m.cluster.Ranks = max(m.cluster.Ranks, host.ranks)
		}
	}
	for _, p := range measured { // the largest job's measurement takes precedence
		s := p.setups[0]
		m.bytes = max(m.bytes, s.Bytes)
		if s.GBps > 0 {
			m.cluster.GBps, m.cluster.Latency, m.probed = s.GBps, time.Duration(s.LatencySeconds*float64(time.Second)), true
		}
	}
	return m
}

// point predicts the throughput of a job with the size and algorithm of v. anchors holds the measured points at
// which ranks did not share cores. point extrapolates from the largest anchor with fewer ranks than v, or else from
// the first anchor. It returns false if the program cannot run at that size.
//
// Computation time is proportional to the batch per rank. Communication time comes from a simulated all-reduce,
// corrected by comparing the simulation with the anchor's measurement. If the measured time was shorter, the
// backward pass is assumed to hide part of the all-reduce. If it was longer, each step is assumed to have extra
// overhead.
func (m model) point(anchors []Point, v variant) (Point, bool) {
	if v.ranks == 1 {
		v.algorithm = ""
	}
	from := anchors[0]
	for _, a := range anchors {
		if a.Ranks < v.ranks && (a.Algorithm == v.algorithm || a.Ranks == 1) {
			from = a
		}
	}
	p := Point{
		Ranks: v.ranks, Hosts: (v.ranks + m.cluster.Ranks - 1) / m.cluster.Ranks, Algorithm: v.algorithm, Predicted: true,
		Batch: from.Batch, Step: from.Step, samples: from.samples,
	}
	growth := float64(p.Ranks) / float64(from.Ranks)
	if m.scaling == weak {
		p.Batch, p.samples = p.Batch*p.Ranks/from.Ranks, p.samples*growth
	} else {
		p.Step.Compute, p.Step.Input, p.Step.Wait = p.Step.Compute/growth, p.Step.Input/growth, p.Step.Wait/growth
	}
	before, _ := m.allReduce(from) // cannot fail, since the anchor was measured
	after, ok := m.allReduce(p)
	if !ok || p.Batch > 0 && p.Batch < p.Ranks {
		return p, false
	}
	hidden := milliseconds(before) - from.Step.Comm
	step := forecast.Step{Compute: time.Duration(p.Step.Compute * float64(time.Millisecond))}
	if hidden > 0 && from.Step.Compute > 0 {
		step.Overlap = min(1, hidden/from.Step.Compute)
	}
	p.Step.Comm = milliseconds(step.Exposed(after)) + max(0, -hidden)
	p.PerSecond = 1000 * p.samples / p.Step.total()
	return p, true
}

// allReduce returns the simulated duration of one step's all-reduce at the size and algorithm of p. It returns
// false if the algorithm does not support that size.
func (m model) allReduce(p Point) (time.Duration, bool) {
	world, links := topology.Uniform(p.Ranks, p.Hosts), m.cluster.Links()
	switch p.Algorithm {
	case "":
		return 0, true
	case control.AlgorithmAuto:
		_, took := forecast.Fastest(world, links, m.bytes)
		return took, true
	}
	return forecast.AllReduce(world, links, p.Algorithm, m.bytes)
}

func (m model) assumptions() string {
	source := "which was not measured"
	if m.probed {
		source = "as probed when the jobs started"
	}
	return fmt.Sprintf("Predictions assume separate hosts with %s each, an all-reduce of %s per step, "+
		"and a network of %.3g Gbit/s, %s.",
		words.Plural(m.cluster.Ranks, "rank"), bytesize.Binary(m.bytes, bytesize.ThreeDigits), 8*m.cluster.GBps, source)
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
