package baseline

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
)

const (
	apartInTable = 200  // tables up to this width have all columns tracked individually
	maxClasses   = 1000 // outputs up to this width also get the Class statistic
)

// Countable reports whether values of type t can be counted in a baseline. Strings, FP16 and BF16 cannot.
func Countable(t serving.Type) bool {
	return t.Bytes() > 0 && t != serving.FP16 && t != serving.BF16
}

// A side collects the sample rows of either the inputs or the outputs of a model, from which the baseline is
// computed.
type side struct {
	specs  []serving.Spec
	output bool
	table  []bool // which columns of the first tensor are categorical; nil unless it is a table
	chosen []int  // the individually tracked columns of a wide table
	rows   map[string][]Row
	collection
}

func (s *side) add(tensors []serving.Tensor) {
	s.collection.add(tensors)
	if s.rows == nil {
		s.rows = make(map[string][]Row)
	}
	for _, t := range tensors {
		if Countable(t.Type) && len(t.Data) > 0 {
			for row := range slices.Chunk(slices.Clone(t.Data), len(t.Data)/t.Rows()) { // an engine may reuse its output buffer
				s.rows[t.Name] = append(s.rows[t.Name], Row{Type: t.Type, Data: row})
			}
		}
	}
}

// describe returns the distributions of the collected rows, with their Columns. Statistics of a whole row, such as
// Mean, are attached to the tensor's first distribution.
func (s *side) describe() []Distribution {
	all := s.collection.describe()
	for tensor, rows := range s.rows {
		for _, c := range s.columns(tensor, rows) {
			own := fmt.Sprintf("%s.%d", tensor, c.At)
			if i := slices.IndexFunc(all, func(d Distribution) bool { return d.Name == own || d.Name == tensor }); i >= 0 {
				all[i].Columns = append(all[i].Columns, c)
			}
		}
	}
	return all
}

// columns returns the histograms that serve as the drift reference for a tensor's rows. Variable-width rows get
// none, because padding would look like drift.
func (s *side) columns(tensor string, rows []Row) (columns []Column) {
	width := rows[0].Width()
	open := func(p serving.Spec) bool {
		return p.Name == tensor && len(p.Shape) > 1 && slices.Contains(p.Shape[1:], serving.Open)
	}
	if slices.ContainsFunc(s.specs, open) || slices.ContainsFunc(rows, func(r Row) bool { return r.Width() != width }) {
		return nil
	}
	measure := func(of Statistic, at int, categorical bool) {
		c, x := Column{Tensor: tensor, Output: s.output, Of: of, At: at}, make([]float64, len(rows))
		for i := range rows {
			x[i] = rows[i].Take(of, at)
		}
		c.count(x, categorical)
		columns = append(columns, c)
	}
	table := len(s.table) == width
	if width <= apart || table && width <= apartInTable {
		for at := range width {
			measure(Number, at, table && s.table[at])
		}
	} else {
		measure(Mean, 0, false)
		measure(Spread, 0, false)
		for _, at := range s.chosen {
			measure(Number, at, s.table[at])
		}
	}
	if s.output && width > 1 && width <= maxClasses {
		measure(Class, 0, true)
	}
	return columns
}

// Coarse derives a [Column] for drift monitoring from d.Histogram, for baselines that have no Columns. It merges
// adjacent bins until each holds at least a tenth of the values. The caller must set the fields that identify the
// tensor and statistic.
func (d Distribution) Coarse() Column {
	c := Column{Rows: d.Numbers, Mean: d.Mean, Deviation: d.Deviation}
	least, most := d.Quantiles.Least, d.Quantiles.Most
	if least == most {
		c.Edges, c.Counts = deciles([]float64{least}), []int{0, d.Numbers - d.NotFinite, 0, d.NotFinite}
		return c
	}
	held := 0
	for k, n := range d.Histogram {
		if k > 0 && 10*held >= d.Numbers-d.NotFinite {
			c.Edges, c.Counts, held = append(c.Edges, begin(k, least, most)), append(c.Counts, held), 0
		}
		held += n
	}
	c.Counts = append(c.Counts, held, d.NotFinite)
	return c
}

// begin returns the lower edge of bin k in an equal-width histogram from least to most. It finds the edge by
// bisection on the formula that assigns values to bins. Integers often lie exactly on an edge, where floating-point
// rounding decides the bin, so the edge must agree with that formula exactly.
func begin(k int, least, most float64) float64 {
	width, below, above := (most-least)/ranges, least, most
	for range 200 {
		if middle := below/2 + above/2; math.Floor((middle-least)/width) >= float64(k) {
			above = middle
		} else {
			below = middle
		}
	}
	return above
}
