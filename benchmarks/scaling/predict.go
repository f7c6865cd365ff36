package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/benchmarks/plot"
	"github.com/gorun-ml/gorun/internal/cost/forecast"
)

// point is one line of the output.
type point struct {
	ranks, hosts         int
	bytes                int64
	algorithm            string
	predicted            time.Duration
	measured             float64 // µs, or 0 if not measured
	efficiency, achieved float64 // predicted and measured scaling efficiency, or 0 if unknown
}

// predict returns a prediction for each combination of size and rank count, together with any measurement for it.
// It calls progress before each one.
func (j job) predict(beside measured, progress func(ranks int, bytes int64)) ([]point, error) {
	var points []point
	for _, size := range j.bytes {
		for _, ranks := range j.ranks {
			progress(ranks, size)
			c, err := j.cluster.Of(ranks)
			if err != nil {
				return nil, err
			}
			p := point{ranks: ranks, hosts: c.Hosts, bytes: size}
			p.algorithm, p.predicted = forecast.Fastest(c.World(), c.Links(), size)
			p.measured = beside.time(ranks, size)
			p.efficiency = j.step.Efficiency(p.predicted)
			if p.measured > 0 {
				p.achieved = j.step.Efficiency(time.Duration(1e3 * p.measured))
			}
			points = append(points, p)
		}
	}
	return points, nil
}

// measured holds the measurements by number of ranks.
type measured map[int]*plot.Measured

// readMeasured reads all-reduce times from a CSV file. It keeps only the libraries whose names have the given
// prefix, and returns an error if there are none.
func readMeasured(path, ours string, ranks []int) (measured, error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	m, found := measured{}, false
	var last error
	for _, n := range ranks {
		of, err := plot.ReadMeasured(bytes.NewReader(text), n)
		if err != nil {
			last = err
			continue
		}
		m[n] = of.Only(ours)
		found = found || len(m[n].Peers) > 0
	}
	if found {
		return m, nil
	}
	if last == nil {
		last = errors.New("no peer's name begins with " + ours)
	}
	return nil, fmt.Errorf("-measured %s: %w", path, last)
}

// time returns the fastest measured all-reduce time in µs for the given rank count and size, or 0 if there is none.
func (m measured) time(ranks int, bytes int64) float64 {
	best := 0.0
	if of := m[ranks]; of != nil {
		for _, peer := range of.Peers {
			if us, ok := of.Time(peer, bytes); ok && (best == 0 || us < best) {
				best = us
			}
		}
	}
	return best
}

func writeCSV(out io.Writer, points []point) error {
	text := []byte("ranks,hosts,bytes,algorithm,predicted_us,measured_us,efficiency\n")
	for _, p := range points {
		text = fmt.Appendf(text, "%d,%d,%d,%s,%.2f,", p.ranks, p.hosts, p.bytes, p.algorithm, float64(p.predicted)/1e3)
		if p.measured > 0 {
			text = strconv.AppendFloat(text, p.measured, 'f', 2, 64)
		}
		text = append(text, ',')
		if p.efficiency > 0 {
			text = strconv.AppendFloat(text, p.efficiency, 'f', 4, 64)
		}
		text = append(text, '\n')
	}
	_, err := out.Write(text)
	return err
}

// chart plots efficiency against ranks, or time if there is no efficiency. Measured points have markers.
func (j job) chart(points []point) plot.Chart {
	c := plot.Chart{
		Title: "Predicted all-reduces, float32 sum; marks: measured",
		Note:  j.cluster.String(),
		X:     plot.Axis{Name: "ranks", Unit: plot.Powers, Log: true},
		Y:     plot.Axis{Name: "time", Unit: plot.Micros, Log: true},
	}
	if j.step.Compute > 0 {
		c.Title = fmt.Sprintf("Predicted weak scaling, %v of computing a step", j.step.Compute)
		if j.step.Overlap > 0 {
			c.Title += fmt.Sprintf(", %g %% of it hide communication", 100*j.step.Overlap)
		}
		c.Title += "; marks: measured"
		c.Y = plot.Axis{Name: "efficiency", Unit: plot.Percent, To: 1}
	}
	for _, size := range j.bytes {
		predicted := plot.Line{Name: plot.Size(size)}
		beside := plot.Line{Name: plot.Size(size) + ", measured", Ours: true, Marked: true}
		for _, p := range points {
			if p.bytes != size {
				continue
			}
			y, m := float64(p.predicted)/1e3, p.measured
			if j.step.Compute > 0 {
				y, m = p.efficiency, p.achieved
			}
			if y > 0 { // one rank sends nothing
				predicted.Points = append(predicted.Points, plot.Point{X: float64(p.ranks), Y: y})
			}
			if m > 0 {
				beside.Points = append(beside.Points, plot.Point{X: float64(p.ranks), Y: m})
			}
		}
		c.Lines = append(c.Lines, predicted)
		if len(beside.Points) > 0 {
			c.Lines = append(c.Lines, beside)
		}
	}
	return c
}
