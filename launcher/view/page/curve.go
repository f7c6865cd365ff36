package page

import "fmt"

// mostPoints is how many points a curve has at most. It is even.
const mostPoints = 512

// curve is a number over the steps, in bounded memory. Each point stands for equally many values.
// When the curve is full, neighbours are merged, and points stand for twice as many from then on.
// A point keeps its lowest and highest value, so that no spike is lost.
type curve struct {
	name    string
	own     bool // gorun's, and not the program's
	points  []point
	width   int     // values a point
	newest  float64 // value
	shape   int     // rises when points before the last change
	changes int     // rises with every change
}

// point is the values of some steps.
type point struct {
	first, last     int // steps
	count           int
	at              float64 // mean seconds since the job began
	mean, low, high float64
}

// MarshalJSON writes first, last, at, mean, low and high, with the digits that people read.
func (p point) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "[%d,%d,%.3f,%.6g,%.6g,%.6g]", p.first, p.last, p.at, p.mean, p.low, p.high), nil
}

// merged is p and the point that follows it, as one.
func (p point) merged(q point) point {
	share := float64(q.count) / float64(p.count+q.count)
	p.low, p.high = min(p.low, q.low), max(p.high, q.high)
	p.mean = min(max(p.mean*(1-share)+q.mean*share, p.low), p.high) // no sum overflows
	p.at += (q.at - p.at) * share
	p.last, p.count = q.last, p.count+q.count
	return p
}

// add takes the value of a step that is later than all before.
func (c *curve) add(step int, at, value float64) {
	c.newest = value
	c.changes++
	next := point{step, step, 1, at, value, value, value}
	n := len(c.points)
	if n > 0 && c.points[n-1].count < c.width {
		c.points[n-1] = c.points[n-1].merged(next)
		return
	}
	if n == mostPoints {
		for i := range n / 2 {
			c.points[i] = c.points[2*i].merged(c.points[2*i+1])
		}
		c.points, c.width = c.points[:n/2], 2*max(c.width, 1)
		c.shape++
	}
	c.points = append(c.points, next)
}

// rollBack forgets the points that have the step or later ones, because the job does those steps again.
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

// seen is how much of a curve a page has.
type seen struct{ shape, changes, points int }

// patch is what a page lacks of a curve: its points from an index on.
type patch struct {
	Name   string  `json:"name"`
	Own    bool    `json:"own"`
	Newest float64 `json:"newest"`
	From   int     `json:"from"`
	Points []point `json:"points"`
}

// since is what has changed, if anything has. The patch is the caller's.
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
