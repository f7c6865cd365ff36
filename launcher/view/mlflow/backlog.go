package mlflow

import (
	"slices"

	"github.com/gorun-ml/gorun/launcher/view/scalars"
)

// mostWaiting bounds the points that wait for the server, and so the time of a round of requests.
const mostWaiting = 2 * mostMetrics

// metric is a point as MLflow takes it.
type metric struct {
	Key       string  `json:"key"`
	Value     float64 `json:"value"`
	Timestamp int64   `json:"timestamp"` // Unix milliseconds
	Step      int     `json:"step"`
}

// backlog is the points that wait. Past mostWaiting, its longest curve keeps every second point from then on.
// So curves are thinned evenly, each keeps its first and its last point, and rare values are all there.
type backlog struct {
	keys   names
	curves []*curve
	byName map[string]*curve
	kept   int // points of all curves
}

// curve has every stride-th point that was seen, and the last.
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
	if b.kept+len(b.curves) > mostWaiting { // with room for each curve's last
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

// take empties the backlog.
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
