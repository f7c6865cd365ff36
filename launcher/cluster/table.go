package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/launcher/queue"
	"github.com/gorun-ml/gorun/launcher/words"
)

// WriteHosts writes hosts as a table or, if asJSON is set, as a JSON array.
func WriteHosts(w io.Writer, hosts []HostInfo, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(hosts)
	}
	drained := slices.ContainsFunc(hosts, func(h HostInfo) bool { return h.Drained })
	versions := slices.ContainsFunc(hosts, func(h HostInfo) bool { return h.Version != hosts[0].Version })
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	head := "name\taddress\tslots\tfree\tcores\tmemory\tGPUs\tjobs\tround trip\tlabels"
	if drained {
		head += "\tstate"
	}
	if versions {
		head += "\tgorun"
	}
	held := slices.ContainsFunc(hosts, func(h HostInfo) bool { return len(h.Held) > 0 })
	if held {
		head += "\theld by"
	}
	_, _ = fmt.Fprintln(t, head) // Flush returns the error
	for _, h := range hosts {
		_, _ = fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t%s\t%s\t%d\t%s\t%s",
			h.Name, h.Addr, h.Slots, h.Free, h.Cores, memory(h.MemoryBytes), cmp.Or(showGPUs(h.GPUs), "-"), h.Jobs, trip(h.RTT), cmp.Or(showLabels(h.Labels, ","), "-"))
		if drained {
			_, _ = fmt.Fprint(t, "\t", map[bool]string{false: "-", true: "drained"}[h.Drained])
		}
		if versions {
			_, _ = fmt.Fprint(t, "\t", cmp.Or(h.Version, "-"))
		}
		if held {
			_, _ = fmt.Fprint(t, "\t", cmp.Or(showHolds(h.Held), "-"))
		}
		_, _ = fmt.Fprintln(t)
	}
	return t.Flush()
}

func memory(n uint64) string {
	if n == 0 {
		return "-"
	}
	return bytesize.Binary(n, bytesize.Coarse)
}

// showGPUs formats the number of GPUs of each model.
func showGPUs(names []string) string {
	var all []string
	for _, g := range countGPUs(names) {
		all = append(all, fmt.Sprintf("%d × %s", g.N, g.Name))
	}
	return strings.Join(all, "; ")
}

func trip(d time.Duration) string {
	if d <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f ms", d.Seconds()*1e3)
}

// showHolds formats the jobs that hold a host's slots, with their users.
func showHolds(holds []queue.Hold) string {
	var all []string
	for _, h := range holds {
		all = append(all, fmt.Sprintf("%s: job %s, %s for %s", cmp.Or(h.User, "somebody"), h.Job, words.Plural(h.Slots, "slot"), words.Lasted(h.For)))
	}
	return strings.Join(all, "; ")
}

// WriteWaiting writes one line per queued job, in start order.
func WriteWaiting(w io.Writer, turns []queue.Turn) error {
	for _, t := range turns {
		if _, err := fmt.Fprintf(w, "job %s · %s · %s · %s\n", t.Job, cmp.Or(t.User, "somebody"), words.Lasted(t.Waited), t); err != nil {
			return err
		}
	}
	return nil
}
