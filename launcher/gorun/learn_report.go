//go:build !train

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/plot"
	"github.com/gorun-ml/gorun/launcher/words"
)

// report is what gorun learn says at its end.
type report struct {
	Kind    string             `json:"kind"`
	Bundle  string             `json:"bundle"`
	Host    string             `json:"host,omitempty"` // that has the bundle, of a job with hosts
	Rows    int                `json:"rows"`
	Held    int                `json:"validation_rows,omitempty"`
	Columns int                `json:"columns"`
	Scaled  bool               `json:"scaled"` // columns were, before the learner saw them
	Metrics map[string]float64 `json:"metrics"`
	Read    *reading           `json:"read,omitempty"`
	// With some flags only:
	CrossValidation *crossValidation `json:"cross_validation,omitempty"`
	ClassWeights    []named          `json:"class_weights,omitempty"`
	// Of some kinds only:
	Importance   []named `json:"importance,omitempty"`
	Coefficients []named `json:"coefficients,omitempty"`
	Intercepts   []named `json:"intercepts,omitempty"`
	Clusters     []named `json:"clusters,omitempty"`
	Explained    []named `json:"explained,omitempty"`
}

// named is a number of a column, a cluster or a component.
type named struct {
	Name  string  `json:"name"`
	Class string  `json:"class,omitempty"`
	Value float64 `json:"value"`
}

// Room for the plot.
const (
	mostBars   = 10
	barColumns = 72
)

// largestFirst sorts by magnitude.
func largestFirst(all []named) []named {
	slices.SortStableFunc(all, func(a, b named) int { return cmp.Compare(math.Abs(b.Value), math.Abs(a.Value)) })
	return all
}

// writeJSON leaves out metrics that are not finite, which JSON doesn't have.
func (r report) writeJSON(out io.Writer) error {
	r.Metrics = maps.Clone(r.Metrics)
	maps.DeleteFunc(r.Metrics, func(_ string, x float64) bool { return math.IsNaN(x) || math.IsInf(x, 0) })
	return json.NewEncoder(words.Escaped(out)).Encode(r)
}

func (r report) writeText(out io.Writer) error {
	var text strings.Builder
	if r.Read != nil {
		r.Read.write(&text)
	}
	fmt.Fprintf(&text, "%s of %s and %s", r.Kind, words.Plural(r.Rows, "row"), words.Plural(r.Columns, "column"))
	if r.Held > 0 {
		fmt.Fprintf(&text, ", validated on %d others", r.Held)
	}
	text.WriteString("\n")
	names, width := slices.Sorted(maps.Keys(r.Metrics)), 0
	for _, name := range names {
		width = max(width, len(name))
	}
	for _, name := range names {
		fmt.Fprintf(&text, "  %-*s  %.6g\n", width, name, r.Metrics[name])
	}
	r.CrossValidation.writeText(&text)
	writeBars(&text, "class weights, which training metrics include and validation metrics don't", r.ClassWeights, plot.Number)
	writeBars(&text, "importance", r.Importance, plot.Percent)
	coefficients := "coefficients"
	if r.Scaled {
		coefficients += " of scaled columns"
	}
	writeBars(&text, coefficients, r.Coefficients, plot.Number)
	writeBars(&text, "rows of each cluster", r.Clusters, plot.Percent)
	writeBars(&text, "variance that is explained", r.Explained, plot.Percent)
	text.WriteString("saved to " + words.Line(r.Bundle))
	if r.Host != "" {
		text.WriteString(" on " + r.Host)
	}
	_, err := fmt.Fprintln(out, text.String())
	return err
}

func writeBars(text *strings.Builder, title string, all []named, unit plot.Unit) {
	if len(all) == 0 {
		return
	}
	if len(all) > mostBars {
		title = fmt.Sprintf("%s, the largest %d of %d", title, mostBars, len(all))
	}
	var bars []plot.Bar
	for _, n := range all[:min(len(all), mostBars)] {
		if n.Class != "" {
			n.Name = n.Class + ": " + n.Name
		}
		bars = append(bars, plot.Bar{Name: words.Line(n.Name), Value: n.Value})
	}
	text.WriteString(title + "\n")
	_ = plot.DrawBars(text, bars, unit, barColumns) // into memory
}
