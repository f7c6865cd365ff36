package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/plot"
)

// row is a line of the results.
type row struct {
	part, tool string
	task       task
	measured
	pause   float64 // seconds lost to a killed rank
	breadth int     // ef of a search
	rate    float64 // queries per second of a search
}

const header = "part,kind,data,rows,settings,tool,version,threads,read_s,fit_s,read_cpu_s,fit_cpu_s," +
	"measure,value,resident_mb,heap_mb,model,pause_s,ef,queries_per_s"

// measures names the quality metric for each kind of task.
var measures = map[string]string{"trees": "error", "linear": "loss", "kmeans": "inertia", "pca": "explained", "neighbours": "recall"}

func (r row) String() string {
	given := func(format string, x float64) string {
		if x == 0 {
			return ""
		}
		return fmt.Sprintf(format, x)
	}
	t := r.task
	return fmt.Sprintf("%s,%s,%s,%d,%s,%s,%s,%d,%.3f,%.3f,%.3f,%.3f,%s,%.6g,%s,%s,%.12s,%s,%s,%s",
		r.part, t.Kind, t.Data, t.Rows, t.settings(), r.tool, r.Version, t.Threads, r.Read[0], r.Fit[0], r.Read[1], r.Fit[1], measures[t.Kind], r.Quality,
		given("%.0f", r.Resident/1e6), given("%.0f", r.Heap/1e6), r.Model, given("%.3f", r.pause), given("%.0f", float64(r.breadth)), given("%.0f", r.rate))
}

func (b *bench) add(r row) {
	b.rows = append(b.rows, r)
	fmt.Fprintln(b.out, r)
}

// keep writes the CSV and the plot. If -parts selected only some of the comparisons, their names are added to the
// file names.
func (b *bench) keep() error {
	if len(b.rows) == 0 {
		return nil
	}
	suffix := ""
	if b.parts != partNames() {
		suffix = "-" + strings.ReplaceAll(b.parts, ",", "-")
	}
	if b.short {
		suffix += "-short"
	}
	var lines, svg strings.Builder
	fmt.Fprintln(&lines, header)
	for _, r := range b.rows {
		fmt.Fprintln(&lines, r)
	}
	name := filepath.Join(b.results, "tables")
	if err := os.WriteFile(name+suffix+".csv", []byte(lines.String()), 0o666); err != nil {
		return err
	}
	all := charts(b.rows)
	if len(all) == 0 {
		return nil
	}
	if err := plot.DrawGrid(&svg, min(3, len(all)), all...); err != nil {
		return err
	}
	return os.WriteFile(name+suffix+".svg", []byte(svg.String()), 0o666)
}

// charts returns one chart per task of each part, with one line per tool.
func charts(rows []row) (all []plot.Chart) {
	for _, r := range rows {
		if r.part == "kill" || r.part == "read" {
			continue
		}
		chart, name, point := r.drawn()
		at := slices.IndexFunc(all, func(c plot.Chart) bool { return c.Title == chart.Title })
		if at < 0 {
			at, all = len(all), append(all, chart)
		}
		c := &all[at]
		i := slices.IndexFunc(c.Lines, func(l plot.Line) bool { return l.Name == name })
		if i < 0 {
			i, c.Lines = len(c.Lines), append(c.Lines, plot.Line{Name: name, Ours: name == ours, Marked: true})
		}
		l := &c.Lines[i]
		before := slices.IndexFunc(l.Points, func(p plot.Point) bool { return p.X > point.X })
		if before < 0 {
			before = len(l.Points)
		}
		l.Points = slices.Insert(l.Points, before, point)
	}
	return all
}

// drawn returns where result r is plotted: its chart, the name of its line in that chart, and its point on that
// line.
func (r row) drawn() (c plot.Chart, line string, at plot.Point) {
	t := r.task
	c = plot.Chart{Title: t.Kind + ", " + t.Data, Note: t.settings()}
	seconds := plot.Axis{Name: "seconds to fit", To: r.Fit[0]}
	switch r.part {
	case "ranks":
		c.Title, c.Note, c.X, c.Y = "more ranks", "one thread a rank", plot.Axis{Name: "ranks", Unit: plot.Powers, Log: true}, seconds
		return c, t.Kind, plot.Point{X: float64(t.Threads), Y: r.Fit[0]}
	case "rows":
		c.Title, c.X, c.Y = "more rows", plot.Axis{Name: "rows", Unit: plot.Count, To: 1}, seconds
		return c, r.tool, plot.Point{X: float64(t.Rows), Y: r.Fit[0]}
	case "neighbours":
		c.X, c.Y = plot.Axis{Name: "recall of 10", Unit: plot.Percent}, plot.Axis{Name: "queries a second", Unit: plot.Count, To: 1}
		return c, r.tool, plot.Point{X: r.Quality, Y: r.rate}
	case "spark":
		c.Title += ", beside Spark"
	}
	c.X = plot.Axis{Name: "processor seconds to fit", To: r.Fit[1]}
	c.Y = plot.Axis{Name: measures[t.Kind], From: 0.98 * r.Quality, To: 1.02 * r.Quality}
	return c, r.tool, plot.Point{X: r.Fit[1], Y: r.Quality}
}
