package steptime

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"
)

// profiled is the number of operator kinds that the profile lists individually.
const profiled = 20

// OperatorTime is the total time of all operators with the same kind and shapes.
type OperatorTime struct {
	Operator string
	Calls    int // per pass
	Time     time.Duration
}

// ProfileTable formats one line per operator kind. spent covers the given number of passes and is sorted slowest first.
func ProfileTable(spent []OperatorTime, runs int) string {
	var all time.Duration
	for _, x := range spent {
		all += x.Time
	}
	each := func(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1e3 / float64(runs) }
	var text strings.Builder
	fmt.Fprintf(&text, "operator times on rank 0: %.1f µs per pass, mean of %d\n", each(all), runs)
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "share\tµs\tcalls\toperator\n")
	line := func(d time.Duration, calls int, what string) {
		fmt.Fprintf(table, "%.1f %%\t%.1f\t%d\t%s\n", 100*float64(d)/float64(max(1, all)), each(d), calls, what)
	}
	var rest OperatorTime
	for i, x := range spent {
		if i < profiled {
			line(x.Time, x.Calls, x.Operator)
			continue
		}
		rest.Time += x.Time
		rest.Calls += x.Calls
	}
	if rest.Calls > 0 {
		line(rest.Time, rest.Calls, "all others")
	}
	table.Flush() // writing to a Builder cannot fail
	return text.String()
}
