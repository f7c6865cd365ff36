package learncmd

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

// report is the summary that gorun learn prints when it finishes.
type report struct {
	Kind    string             `json:"kind"`
	Bundle  string             `json:"bundle"`
	Host    string             `json:"host,omitempty"` // the host that has the bundle, for a job on named hosts
	Rows    int                `json:"rows"`
	Held    int                `json:"validation_rows,omitempty"`
	Columns int                `json:"columns"`
	Scaled  bool               `json:"scaled"` // whether columns were standardized before training
	Metrics map[string]float64 `json:"metrics"`
	Read    *inputSummary      `json:"read,omitempty"`
	// These fields are set only with --cross-validate and --class-weights, respectively.
	CrossValidation *crossValidation `json:"cross_validation,omitempty"`
	ClassWeights    []namedValue     `json:"class_weights,omitempty"`
	// Set only by some kinds of model.
	Importance   []namedValue `json:"importance,omitempty"`
	Coefficients []namedValue `json:"coefficients,omitempty"`
	Intercepts   []namedValue `json:"intercepts,omitempty"`
	Clusters     []namedValue `json:"clusters,omitempty"`
	Explained    []namedValue `json:"explained,omitempty"`
}

// A namedValue is one number in the report of gorun learn, labeled with the column, class, cluster or component
// that it describes.
type namedValue struct {
	Name  string  `json:"name"`
	Class string  `json:"class,omitempty"`
	Value float64 `json:"value"`
}

// Maximum number of bars, and width in characters, of the bar charts that gorun learn prints.
const (
	maxBars    = 10
	barColumns = 72
)

// largestFirst sorts the values in place by decreasing absolute value, and returns the slice.
func largestFirst(all []namedValue) []namedValue {
	slices.SortStableFunc(all, func(a, b namedValue) int { return cmp.Compare(math.Abs(b.Value), math.Abs(a.Value)) })
	return all
}

// writeJSON writes the report as JSON. It omits non-finite metrics, which JSON cannot represent.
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
		fmt.Fprintf(&text, ", validated on %d more rows", r.Held)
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
	writeBars(&text, "class weights (applied to training metrics, not to validation metrics)", r.ClassWeights, plot.Number)
	writeBars(&text, "importance", r.Importance, plot.Percent)
	coefficients := "coefficients"
	if r.Scaled {
		coefficients += " of scaled columns"
	}
	writeBars(&text, coefficients, r.Coefficients, plot.Number)
	writeBars(&text, "rows per cluster", r.Clusters, plot.Percent)
	writeBars(&text, "explained variance", r.Explained, plot.Percent)
	text.WriteString("saved to " + words.Line(r.Bundle))
	if r.Host != "" {
		text.WriteString(" on " + r.Host)
	}
	_, err := fmt.Fprintln(out, text.String())
	return err
}

func writeBars(text *strings.Builder, title string, all []namedValue, unit plot.Unit) {
	if len(all) == 0 {
		return
	}
	if len(all) > maxBars {
		title = fmt.Sprintf("%s, the largest %d of %d", title, maxBars, len(all))
	}
	var bars []plot.Bar
	for _, n := range all[:min(len(all), maxBars)] {
		if n.Class != "" {
			n.Name = n.Class + ": " + n.Name
		}
		bars = append(bars, plot.Bar{Name: words.Line(n.Name), Value: n.Value})
	}
	text.WriteString(title + "\n")
	_ = plot.DrawBars(text, bars, unit, barColumns) // writing to memory cannot fail
}
