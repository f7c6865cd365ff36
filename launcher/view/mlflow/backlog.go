package mlflow

import (
	"slices"

	"github.com/gorun-ml/gorun/launcher/view/scalars"
)

// maxPending limits the number of metric points that are buffered for MLflow, and therefore the duration of a
// flush.
const maxPending = 2 * maxMetrics

// A metric is one value of a metric at one step, in the JSON format of MLflow's REST API.
type metric struct {
	Key       string  `json:"key"`
	Value     float64 `json:"value"`
	Timestamp int64   `json:"timestamp"` // Unix milliseconds
	Step      int     `json:"step"`
}

// A backlog buffers metric points that have not been sent to MLflow. When it exceeds maxPending, its longest curve
// is downsampled by a further factor of two. Curves are thus thinned evenly, each keeps its first and last point,
// and rarely reported values are all kept.
type backlog struct {
	keys   names
	curves []*curve
	byName map[string]*curve
	kept   int // total number of points in all curves
}

// A curve buffers the points of one metric, downsampled: every stride-th point that was added, plus the last point.
type curve struct {
	points       []scalars.Point
	last         scalars.Point
	seen, stride int
}

func (b *backlog) add(p scalars.Point) {
	c := b.byName[p.Name]
	if c == nil {
		if b.byName == nil {
			b.byName = map[string]*curve{}
		}
		c = &curve{stride: 1}
		b.byName[p.Name], b.curves = c, append(b.curves, c)
	}
	if c.seen%c.stride == 0 {
		c.points = append(c.points, p)
		b.kept++
	}
	c.last, c.seen = p, c.seen+1
	if b.kept+len(b.curves) > maxPending { // leave room for each curve's last point
		b.thin(slices.MaxFunc(b.curves, func(x, y *curve) int { return len(x.points) - len(y.points) }))
	}
}

func (b *backlog) thin(c *curve) {
	half := (len(c.points) + 1) / 2
	for i := range half {
		c.points[i] = c.points[2*i]
	}
	b.kept -= len(c.points) - half
	c.points, c.stride = c.points[:half], 2*c.stride
}

// take empties the backlog and returns its points.
func (b *backlog) take() (all []metric) {
	for _, c := range b.curves {
		if (c.seen-1)%c.stride != 0 {
			c.points = append(c.points, c.last)
		}
		key := b.keys.of(c.last.Name)
		for _, p := range c.points {
			all = append(all, metric{key, p.Value, int64(p.T * 1e3), p.Step})
		}
	}
	b.curves, b.byName, b.kept = nil, nil, 0
	return all
}
