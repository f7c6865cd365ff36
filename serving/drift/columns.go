package drift

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
)

const (
	maxColumns  = 256 // monitored columns per model version
	nameRunes   = 100
	leastBefore = 30 // rows that a baseline needs for the thresholds to be valid
)

// A model describes the inputs and outputs of a served model version, for selecting and naming the columns to
// monitor.
type model struct {
	inputs, outputs []serving.Spec
	columns, labels []string
	Table           struct { // from the bundle's preprocessing
		Categories map[string][]string
		Numbered   *struct {
			Prefix string
			From   int
		}
	}
}

// watched returns the columns to monitor for drift: the valid histograms of the baseline that match an input or
// output of the model. Each gets a unique name.
func (m *model) watched(before []baseline.Distribution) (columns []column) {
	var all []baseline.Column
	for _, d := range before {
		all = append(all, d.Columns...)
	}
	if all == nil {
		all = m.coarse(before)
	}
	taken := make(map[string]bool)
	for _, b := range all {
		specs, first := m.inputs, 0
		if b.Output {
			specs, first = m.outputs, len(m.inputs)
		}
		at := slices.IndexFunc(specs, func(s serving.Spec) bool { return s.Name == b.Tensor })
		if at < 0 || !b.Valid() || b.Rows < leastBefore || b.At >= width(specs[at]) || len(columns) == maxColumns {
			continue
		}
		c := column{Column: b, tensor: first + at}
		c.name = distinct(taken, m.name(b, width(specs[at])))
		c.ranges = m.ranges(b, c.name)
		c.prepare()
		columns = append(columns, c)
	}
	return columns
}

// width returns the number of elements per row of the model input or output s. It returns 0 if s cannot be
// monitored for drift, because of its element type or because its rows have no fixed size.
func width(s serving.Spec) int {
	if len(s.Shape) == 0 || !baseline.Countable(s.Type) || slices.Contains(s.Shape[1:], serving.Open) {
		return 0
	}
	return s.Row()
}

// coarse derives the columns to monitor from a baseline in the older format, which has only overall histograms and
// no Columns. For a row of more than 32 elements, such a baseline pools all elements in one histogram. That
// histogram is then compared with one element sampled from each row.
func (m *model) coarse(before []baseline.Distribution) (all []baseline.Column) {
	const apart = 32 // rows up to this width have one histogram per element
	for i, s := range slices.Concat(m.inputs, m.outputs) {
		of, places := baseline.Number, width(s)
		if places > apart {
			of, places = baseline.Any, 1
		}
		for at := range places {
			place := baseline.Column{Tensor: s.Name, Output: i >= len(m.inputs), Of: of, At: at}
			names := []string{m.name(place, width(s)), s.Name + "." + strconv.Itoa(at), s.Name}
			if s.Name == "probabilities" && at < len(m.labels) {
				names = append(names, "probability."+m.labels[at])
			}
			k := slices.IndexFunc(before, func(d baseline.Distribution) bool { return slices.Contains(names, d.Name) })
			if k < 0 {
				continue
			}
			c := before[k].Coarse()
			c.Tensor, c.Output, c.Of, c.At, c.Rows = place.Tensor, place.Output, of, at, c.Rows/(width(s)/places)
			all = append(all, c)
		}
	}
	return all
}

// name returns the display name of column c in a row of the given width.
func (m *model) name(c baseline.Column, width int) string {
	only := !c.Output && len(m.inputs) == 1
	switch {
	case c.Of == baseline.Any:
		return c.Tensor
	case c.Of != baseline.Number:
		return c.Tensor + "." + string(c.Of)
	case only && len(m.columns) == width:
		return m.columns[c.At]
	case only && m.Table.Numbered != nil:
		return m.Table.Numbered.Prefix + strconv.Itoa(m.Table.Numbered.From+c.At)
	case width == 1:
		return c.Tensor
	case c.Output && len(m.labels) == width:
		return c.Tensor + "." + m.labels[c.At]
	}
	return c.Tensor + "." + strconv.Itoa(c.At)
}

// ranges returns the display names of the histogram bins of column c, such as "below 0.5" or a category's name.
func (m *model) ranges(c baseline.Column, name string) (names []string) {
	texts := m.Table.Categories[name]
	if c.Of == baseline.Class {
		texts = m.labels
	}
	for _, v := range c.Categories {
		if v >= 0 && v < float64(len(texts)) {
			names = append(names, texts[int(v)])
		} else {
			names = append(names, fmt.Sprint(v))
		}
	}
	for _, edge := range c.Edges {
		names = append(names, fmt.Sprintf("below %.6g", edge))
	}
	rest := "others"
	if n := len(c.Edges); n > 0 {
		rest = fmt.Sprintf("from %.6g", c.Edges[n-1])
	}
	return append(names, rest, "missing")
}

// distinct returns a short, unique, valid UTF-8 form of name, for use as a Prometheus label value.
func distinct(taken map[string]bool, name string) string {
	name = fmt.Sprintf("%.*s", nameRunes, strings.ToValidUTF8(name, "?"))
	free := name
	for n := 2; taken[free]; n++ {
		free = fmt.Sprintf("%s (%d)", name, n)
	}
	taken[free] = true
	return free
}
