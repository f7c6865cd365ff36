package sizing

import (
	"bufio"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/gorun-ml/gorun/internal/sys/ram"
)

// shapesShown is the number of distinct shapes (replicas × tensor-parallel degree × pipeline stages) that the table
// of gorun plan shows, in addition to plain data parallelism.
const shapesShown = 4

// columns lists the parts of a step's time. An optional column appears only if some row has a value in it.
var columns = []struct {
	name     string
	optional bool
	of       func(Step) float64
}{
	{"step", false, func(s Step) float64 { return s.Total }},
	{"compute", false, func(s Step) float64 { return s.Compute }},
	{"sums", false, func(s Step) float64 { return s.Sums }},
	{"bubble", false, func(s Step) float64 { return s.Bubble }},
	{"gradients", false, func(s Step) float64 { return s.Gradients }},
	{"update", false, func(s Step) float64 { return s.Update }},
	{"gather", true, func(s Step) float64 { return s.Gather }},
	{"tables", true, func(s Step) float64 { return s.Tables }},
}

// writeTable prints the layouts that shown selects.
func (p Plan) writeTable(b *bufio.Writer) {
	rows := p.shown()
	header, lines := "replicas × split × stages\twith\tmemory", make([]string, len(rows))
	for _, c := range columns {
		if c.optional && !slices.ContainsFunc(rows, func(o Option) bool { return c.of(o.Step) > 0 }) {
			continue
		}
		header += "\t" + c.name
		for i, o := range rows {
			lines[i] += "\t" + lasting(c.of(o.Step))
		}
	}
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, header)
	for i, o := range rows {
		fmt.Fprintf(table, "%s\t%s\t%v%s%s\n", o.shape(), o.with(), ram.Bytes(o.Memory.Total), lines[i], p.remark(o))
	}
	table.Flush() // b reports any error
}

// shown selects the layouts that the table of gorun plan lists. A layout's shape is its replicas × tensor-parallel
// degree × pipeline stages. The table has:
//   - the best layout of each of the top few shapes
//   - all layouts of the recommended shape
//   - all layouts of plain data parallelism
//   - the recommended layout, and the layout that the training program configures
//
// The first three include a sharded layout only if its sharding saves memory that matters. Of the sharded layouts
// that are too large, they include only the smallest of a shape.
func (p Plan) shown() (rows []Option) {
	var shapes []string
	for _, o := range p.Options {
		if p.needless(o) {
			continue
		}
		first := !slices.Contains(shapes, o.shape()) && len(shapes) < shapesShown
		if first {
			shapes = append(shapes, o.shape())
		}
		compared := o.ranks() == 1 || p.Recommended != nil && o.shape() == p.Recommended.shape()
		if first || compared && (o.Fits || o.sharding() == unsharded) {
			rows = append(rows, o)
		}
	}
	for _, o := range []*Option{p.Recommended, p.Program} {
		if o != nil && !slices.Contains(rows, *o) {
			rows = append(rows, *o)
		}
	}
	slices.SortStableFunc(rows, better)
	return rows
}

// needless reports whether the sharding in layout o saves too little memory to be worth listing. It compares o with
// the other layouts that have the same tensor and pipeline parallelism, and no more sharding or recomputation. The
// sharding is needless if one of those fits in memory, or if o does not fit either and is hardly smaller.
func (p Plan) needless(o Option) bool {
	return slices.ContainsFunc(p.Options, func(other Option) bool {
		if other.Split != o.Split || other.Stages != o.Stages || other.sharding() > o.sharding() || o.sharding() == unsharded {
			return false
		}
		if other.Division == o.Division || other.Recompute && !o.Recompute {
			return false
		}
		return other.Fits || !o.Fits && float64(other.Memory.Total) < margin*float64(o.Memory.Total)
	})
}

func (o Option) shape() string { return fmt.Sprintf("%d × %d × %d", o.Replicas, o.Split, o.Stages) }

// with formats the table's "with" column: the layout's Accumulate, Recompute and sharding settings.
func (o Option) with() string {
	var all []string
	if o.Accumulate > 1 {
		all = append(all, fmt.Sprint("Accumulate ", o.Accumulate))
	}
	if o.Recompute {
		all = append(all, "Recompute")
	}
	if o.sharding() != unsharded {
		all = append(all, o.sharding().String())
	}
	return cmp.Or(strings.Join(all, ", "), "-")
}

// remark returns the notes at the end of a layout's table row, such as "recommended" or "too large".
func (p Plan) remark(o Option) string {
	var all []string
	if p.Recommended != nil && o == *p.Recommended {
		all = append(all, "recommended")
	}
	if p.Program != nil && o == *p.Program {
		all = append(all, "as written")
	}
	if !o.Fits {
		all = append(all, "too large")
	}
	if o.Spares > 0 {
		all = append(all, count(o.Spares, "spare"))
	}
	if len(all) == 0 {
		return ""
	}
	return "\t" + strings.Join(all, ", ")
}
