package sizing

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/gorun-ml/gorun/internal/sys/ram"
)

// shapesShown is the number of distinct shapes (replicas × tensor-parallel degree × pipeline stages) that the table
// of gorun plan shows, in addition to plain data parallelism.
const shapesShown = 4

// Write prints the plan as a short table, followed by the recommendation and its reasons.
func (p Plan) Write(out io.Writer) error {
	b := bufio.NewWriter(out)
	fmt.Fprintf(b, "%s parameters in %s, batch %d\n", millions(p.Parameters), count(p.Layers, "layer"), p.Batch)
	fmt.Fprintf(b, "%s on %s, %v per rank", count(p.Ranks, "rank"), count(p.Hosts, "host"), ram.Bytes(p.Room))
	if p.Crowd > 1 {
		fmt.Fprintf(b, ", %.3g ranks per core", p.Crowd)
	}
	fmt.Fprint(b, "\n\n")
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "replicas × split × stages\twith\tmemory\tstep\tcompute\tsums\tbubble\tgradients\tupdate\n")
	for _, o := range p.shown() {
		s := o.Step
		fmt.Fprintf(table, "%s\t%s\t%v\t%s\t%s\t%s\t%s\t%s\t%s%s\n", o.shape(), o.with(), ram.Bytes(o.Memory.Total),
			lasting(s.Total), lasting(s.Compute), lasting(s.Sums), lasting(s.Bubble), lasting(s.Gradients), lasting(s.Update), p.remark(o))
	}
	table.Flush()
	fmt.Fprintln(b)
	for _, line := range p.why() {
		fmt.Fprintln(b, line)
	}
	return b.Flush()
}

// shown selects the layouts that the table of gorun plan lists. A layout's shape is its replicas × tensor-parallel
// degree × pipeline stages. The table has:
//   - the best layout of each of the top few shapes
//   - all layouts of the recommended shape
//   - all layouts of plain data parallelism
//   - the layout that the training program configures
func (p Plan) shown() (rows []Option) {
	var shapes []string
	for _, o := range p.Options {
		first := !slices.Contains(shapes, o.shape()) && len(shapes) < shapesShown
		if first {
			shapes = append(shapes, o.shape())
		}
		if first || o.ranks() == 1 || p.Recommended != nil && o.shape() == p.Recommended.shape() {
			rows = append(rows, o)
		}
	}
	if p.Program != nil && !slices.Contains(rows, *p.Program) {
		rows = append(rows, *p.Program)
	}
	slices.SortStableFunc(rows, better)
	return rows
}

func (o Option) shape() string { return fmt.Sprintf("%d × %d × %d", o.Replicas, o.Split, o.Stages) }

// with formats the table's "with" column: the layout's Accumulate, Recompute and ShardOptimizer settings.
func (o Option) with() string {
	var all []string
	if o.Accumulate > 1 {
		all = append(all, fmt.Sprint("Accumulate ", o.Accumulate))
	}
	if o.Recompute {
		all = append(all, "Recompute")
	}
	if o.ShardOptimizer {
		all = append(all, "ShardOptimizer")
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

// why returns the recommendation and its reasons, one sentence per line.
func (p Plan) why() (lines []string) {
	say := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if r := p.Recommended; r != nil {
		if r.Fields() == "" {
			say("Recommended: plain replicas, for which worker.State needs no field.")
		} else {
			say("Recommended: worker.State{%s}", r.Fields())
		}
		if plain := slices.IndexFunc(p.Options, func(o Option) bool { return o.ranks() == 1 }); plain >= 0 && r.ranks() > 1 {
			if o := p.Options[plain]; o.Fits {
				say("The whole model also fits on one rank, and a step then takes %s.", lasting(o.Step.Total))
			} else {
				say("The whole model doesn't fit: a rank would need at least %v.", ram.Bytes(o.Memory.Total))
			}
		}
		say("It is the simplest layout that fits and is within %.0f %% of the fastest: %s per step, of which %.0f %% is compute.",
			100*(margin-1), lasting(r.Step.Total), 100*r.Step.Compute/r.Step.Total)
		say("A rank needs %v.", r.Memory)
	}
	if p.Unpriced != "" {
		say("The program uses %s, which is not modeled: all estimates are without it.", p.Unpriced)
	}
	if p.Limit != "" {
		say("A larger Split is not possible: %s.", p.Limit)
	}
	return lines
}

// Advice returns a short phrase for an error message. It names the recommended worker.State settings and their
// memory use, or explains that no layout fits.
func (p Plan) Advice() string {
	switch r := p.Recommended; {
	case r != nil:
		return fmt.Sprintf("%s would need %v", cmp.Or(r.Fields(), "plain replicas"), ram.Bytes(r.Memory.Total))
	case len(p.Options) == 0:
		return "the model can't be divided"
	}
	o := p.Options[0]
	return fmt.Sprintf("no division of %s fits, and the smallest (%s) needs %v per rank: use more hosts with fewer ranks on each",
		count(p.Ranks, "rank"), cmp.Or(o.Fields(), "plain replicas"), ram.Bytes(o.Memory.Total))
}

// String formats the total and its breakdown.
func (m Memory) String() string {
	return fmt.Sprintf("%v (parameters %v, gradients %v, optimizer %v, activations %v)",
		ram.Bytes(m.Total), ram.Bytes(m.Parameters), ram.Bytes(m.Gradients), ram.Bytes(m.Optimizer), ram.Bytes(m.Activations))
}

// lasting formats a duration in milliseconds with about three digits.
func lasting(ms float64) string {
	switch {
	case ms < 0.005:
		return "-"
	case ms < 1:
		return fmt.Sprintf("%.2f ms", ms)
	case ms < 999.5:
		return fmt.Sprintf("%.3g ms", ms)
	case ms < 999_500:
		return fmt.Sprintf("%.3g s", ms/1000)
	}
	return fmt.Sprintf("%.0f s", ms/1000)
}

func millions(n int64) string {
	switch {
	case n >= 999_500_000:
		return fmt.Sprintf("%.4g billion", float64(n)/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.3g million", float64(n)/1e6)
	}
	return fmt.Sprint(n)
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
