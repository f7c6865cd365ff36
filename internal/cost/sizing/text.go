package sizing

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/ram"
)

// Write prints the plan as a short table, followed by the recommendation and its reasons.
func (p Plan) Write(out io.Writer) error {
	b := bufio.NewWriter(out)
	fmt.Fprintf(b, "%s parameters in %s", millions(p.Parameters), count(p.Layers, "layer"))
	if p.Tables > 0 {
		fmt.Fprintf(b, " and %s in row-sharded tables", millions(p.Tables))
	}
	fmt.Fprintf(b, ", batch %d\n", p.Batch)
	fmt.Fprintf(b, "%s on %s, %v per rank", count(p.Ranks, "rank"), count(p.Hosts, "host"), ram.Bytes(p.Room))
	if p.Crowd > 1 {
		fmt.Fprintf(b, ", %.3g ranks per core", p.Crowd)
	}
	fmt.Fprint(b, "\n\n")
	p.writeTable(b)
	fmt.Fprintln(b)
	for _, line := range p.why() {
		fmt.Fprintln(b, line)
	}
	return b.Flush()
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
		say("It is the simplest layout that fits and is within %.0f %% of the fastest: %s per step, of which %.0f %% is compute.",
			100*(margin-1), lasting(r.Step.Total), 100*r.Step.Compute/r.Step.Total)
		say("A rank needs %v.", r.Memory)
		if p.Program != nil && p.Program.Fields() != "" && p.Program.Fields() != r.Fields() {
			say("This replaces the program's settings (%s).", p.Program.Fields())
		}
		if plain := slices.IndexFunc(p.Options, Option.plain); plain >= 0 && !r.plain() {
			switch o := p.Options[plain]; {
			case !o.Fits:
				say("Plain data parallelism doesn't fit: a rank would need at least %v.", ram.Bytes(o.Memory.Total))
			case o.Fields() != "":
				say("Data parallelism also fits with worker.State{%s}, and a step then takes %s.", o.Fields(), lasting(o.Step.Total))
			default:
				say("Plain data parallelism also fits, and a step then takes %s.", lasting(o.Step.Total))
			}
		}
		if r.ShareState {
			say("ShareState needs Linux, and the program must not write to the parameters during Run.")
		}
	}
	if p.Crowd > 0 && p.Crowd <= 0.5 {
		say("Times are for --threads 1. By default a rank gets %d threads, which shorten compute and update.", int(1/p.Crowd+1e-9))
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
	text := fmt.Sprintf("%v (parameters %v, gradients %v, optimizer %v, activations %v",
		ram.Bytes(m.Total), ram.Bytes(m.Parameters), ram.Bytes(m.Gradients), ram.Bytes(m.Optimizer), ram.Bytes(m.Activations))
	if m.Buffers > 0 {
		text += fmt.Sprintf(", buffers %v", ram.Bytes(m.Buffers))
	}
	if m.Startup > 0 {
		text += fmt.Sprintf(", %v more at startup", ram.Bytes(m.Startup))
	}
	return text + fmt.Sprintf(", runtime %v)", ram.Bytes(runtimeBytes))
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
