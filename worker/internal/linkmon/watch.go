package linkmon

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/worker/probe"
)

// efforts lists three levels of link measurement: a quick check, a measurement long enough to outlast other
// activity on a host, and a confirmation before a link is reported as slow. The confirmation is needed because on
// an overloaded host the second level completes few round trips, and all of them may be delayed.
var efforts = []probe.Effort{
	{Least: 1, Most: 3, For: 5 * time.Millisecond},
	{Least: 2, Most: 64, For: 250 * time.Millisecond},
	{Least: 2, Most: 256, For: time.Second},
}

// A finding is rank 0's conclusion from a bandwidth measurement of the links between hosts, which it sends to
// all ranks.
type finding struct {
	Doubts  bool // a longer measurement is needed
	Changed bool
	Known   linkRecords
}

// WatchOptions configures a Watch.
type WatchOptions struct {
	Predict func() time.Duration             // returns the expected time of a step's all-reduces
	Log     func(format string, args ...any) // reports links that have slowed down or recovered
	Replan  bool                             // the job can select its algorithms again if a link changes
}

// A Watch notices when links between hosts slow down or recover during a generation:
//
//	step wait time changes a lot ──► control vector ──► all ranks measure ──► a log line names the link
//	                                                    └─► the next generation measures all costs again
type Watch struct {
	monitor *Monitor
	gen     Generation
	hosts   []string
	options WatchOptions
	trigger trigger
}

// Watch starts watching the links of g. It returns nil if g has only one host.
func (m *Monitor) Watch(g Generation, o WatchOptions) *Watch {
	hosts := hostNames(g.World, g.Members)
	if len(hosts) == 1 {
		return nil
	}
	measured, slow := m.rates.among(hosts)
	t := trigger{predict: o.Predict, unknown: !measured, slow: slow, withoutChange: time.Now().Add(minRepeatInterval)}
	return &Watch{monitor: m, gen: g, hosts: hosts, options: o, trigger: t}
}

// Step records how long a step that ended at now spent communicating and waiting for other ranks. It does nothing on
// a nil Watch, or on a rank other than 0.
func (w *Watch) Step(waited time.Duration, now time.Time) {
	if w != nil && w.gen.Rank == 0 {
		w.trigger.step(waited, now)
	}
}

// Due reports whether the wait times of recent steps call for measuring the links between hosts. It can be true
// only on rank 0, which must then tell the other ranks.
func (w *Watch) Due() bool { return w != nil && w.trigger.due }

// Measure measures the bandwidth between hosts, and reports whether it has changed so that the ranks should
// select their algorithms again. It is collective.
func (w *Watch) Measure() (changed bool, err error) {
	began, hosts, g := time.Now(), w.hosts, w.gen
	found := finding{Doubts: true}
	for i := 0; found.Doubts && i < len(efforts); i++ {
		rates, err := probe.Rates(g.Mesh, g.World, g.Rank, efforts[i])
		if err != nil {
			return false, err
		}
		var message []byte
		if g.Rank == 0 {
			if found.Doubts = i == 0 && w.monitor.rates.mayBeSlow(rates, hosts) || i == 1 && w.monitor.rates.showsSlowLink(rates, hosts); !found.Doubts {
				found = w.judge(rates, hosts)
			}
			message, _ = json.Marshal(found) // stored rates are finite
		}
		if message, err = probe.Tell(g.Mesh, g.Rank, g.World.Size(), message); err == nil {
			err = json.Unmarshal(message, &found)
		}
		if err != nil {
			return false, fmt.Errorf("agreeing on the links between hosts: %w", err)
		}
	}
	w.monitor.rates = found.Known // any rank may be rank 0 later
	_, slow := found.Known.among(hosts)
	w.trigger.measured(slow, time.Since(began), time.Now())
	return found.Changed, nil
}

// judge compares measured bandwidths with earlier ones, logs the links that have slowed down or recovered, and
// returns the result to send to all ranks.
func (w *Watch) judge(rates []probe.Rate, hosts []string) finding {
	known := w.monitor.rates.clone()
	slowed, recovered := known.judge(rates, hosts)
	if slowed != "" {
		w.options.Log("warning: %s", slowed)
	}
	if recovered != "" {
		w.options.Log("%s", recovered)
	}
	return finding{Changed: w.options.Replan && slowed+recovered != "", Known: known}
}
