package page

import "fmt"

// maxPoints is the maximum number of points in a curve. It must be even.
const maxPoints = 512

// A curve records a metric over steps in bounded memory. Each point summarizes the same number of values. When the
// curve is full, neighboring points are merged, which doubles that number. A point keeps its minimum and maximum,
// so that no spike is lost.
type curve struct {
	name    string
	own     bool // reported by gorun rather than by the program
	points  []point
	width   int     // values per point
	newest  float64 // latest value
	shape   int     // incremented when any point but the last changes
	changes int     // incremented on every change
}

// A point holds the mean, minimum and maximum of a metric over a range of steps.
type point struct {
	first, last     int // steps
	count           int
	at              float64 // mean seconds since the job began
	mean, low, high float64
}

// MarshalJSON encodes p as [first, last, at, mean, low, high], rounded to display precision.
func (p point) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "[%d,%d,%.3f,%.6g,%.6g,%.6g]", p.first, p.last, p.at, p.mean, p.low, p.high), nil
}

// merged returns the combination of p and the following point q.
func (p point) merged(q point) point {
	share := float64(q.count) / float64(p.count+q.count)
	p.low, p.high = min(p.low, q.low), max(p.high, q.high)
	p.mean = min(max(p.mean*(1-share)+q.mean*share, p.low), p.high) // a weighted mean, because a sum could overflow
	p.at += (q.at - p.at) * share
	p.last, p.count = q.last, p.count+q.count
	return p
}

// add appends the value of a step, which must be later than all previous steps.
func (c *curve) add(step int, at, value float64) {
	c.newest = value
	c.changes++
	next := point{step, step, 1, at, value, value, value}
	n := len(c.points)
	if n > 0 && c.points[n-1].count < c.width {
		c.points[n-1] = c.points[n-1].merged(next)
		return
	}
	if n == maxPoints {
		for i := range n / 2 {
			c.points[i] = c.points[2*i].merged(c.points[2*i+1])
		}
		c.points, c.width = c.points[:n/2], 2*max(c.width, 1)
		c.shape++
	}
	c.points = append(c.points, next)
}

// rollBack removes the points that cover step or later steps, because the job is repeating those steps.
func (c *curve) rollBack(step int) {
	n := len(c.points)
	for n > 0 && c.points[n-1].last >= step {
		n--
	}
	if n == len(c.points) {
		return
	}
	c.points = c.points[:n]
	if n > 0 {
		c.newest = c.points[n-1].mean
	} else {
		c.width = 0
	}
	c.shape++
	c.changes++
}

// seen records how much of a curve a browser has received: the curve's two change counters and its number of
// points, as of the last update that was sent.
type seen struct{ shape, changes, points int }

// A patch holds the points of a curve that a client is missing, starting at index From.
type patch struct {
	Name   string  `json:"name"`
	Own    bool    `json:"own"`
	Newest float64 `json:"newest"`
	From   int     `json:"from"`
	Points []point `json:"points"`
}

// since returns the points that a browser needs to bring its copy of the curve up to date, given what it has seen,
// and updates s. changed is false if the copy is current. The caller owns the patch.
func (c *curve) since(s *seen) (p patch, changed bool) {
	if s.changes == c.changes {
		return p, false
	}
	p = patch{Name: c.name, Own: c.own, Newest: c.newest}
	if s.shape == c.shape {
		p.From = max(s.points-1, 0)
	}
	p.Points = append([]point{}, c.points[p.From:]...)
	*s = seen{c.shape, c.changes, len(c.points)}
	return p, true
}
