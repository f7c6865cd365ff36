package linkmon

import (
	"math"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/worker/probe"
)

// The cases are successive measurements in one job.
func TestSlowLink(t *testing.T) {
	const bounds = ": it limits the speed of all ranks"
	known := linkRecords{}
	for i, x := range []struct {
		gbps  [3]float64
		noise float64 // ratio of the upper bound to the lower bound
		want  string
	}{
		{[3]float64{1.2, 0.3, 0.9}, 1, ""},
		{[3]float64{1.2, 0.01, 0.1}, math.Inf(1), ""},
		{[3]float64{1.2, 1, 0.12}, 1, "the link between n2 and n3 is 10 x slower than that between n1 and n2 (120 MB/s instead of 1.2 GB/s)" + bounds},
		{[3]float64{1.2, 1, 0.11}, 1, ""},
		{[3]float64{1.2, 1, 0.13}, 10, ""},
		{[3]float64{1.2, 1, 0.8}, 1, "the link between n2 and n3 is fast again (800 MB/s)"},
		{[3]float64{0.0012, 0.002, 0.002}, 1, "the link between n1 and n2 is 1000 x slower than it was (1.2 MB/s instead of 1.2 GB/s)" + bounds},
	} {
		var rates []probe.Rate
		for k, hosts := range [][2]int{{0, 1}, {0, 2}, {1, 2}} {
			rates = append(rates, probe.Rate{Hosts: hosts, Least: x.gbps[k], Most: x.gbps[k] * x.noise})
		}
		if slowed, recovered := known.judge(rates, []string{"n1", "n2", "n3"}); slowed+recovered != x.want {
			t.Errorf("measurement %d: got %q, want %q", i, slowed+recovered, x.want)
		}
	}
}

// A job whose links do not change spends almost no time measuring them.
func TestStableLinksAreRarelyMeasured(t *testing.T) {
	const ms, took = time.Millisecond, 100 * time.Millisecond
	for what, x := range map[string]struct {
		waits []time.Duration
		share float64
	}{
		"as predicted":      {[]time.Duration{10 * ms}, 0},
		"late now and then": {[]time.Duration{10 * ms, 900 * ms}, 0},
		"a straggler":       {[]time.Duration{100 * ms}, 0.005},
	} {
		w := trigger{predict: func() time.Duration { return 10 * ms }}
		began, spent := time.Unix(0, 0), time.Duration(0)
		for now, i := began, 0; now.Sub(began) < time.Hour; i++ {
			now = now.Add(x.waits[i%len(x.waits)])
			w.step(x.waits[i%len(x.waits)], now)
			if w.due {
				now, spent = now.Add(took), spent+took
				w.measured(false, took, now)
			}
		}
		if spent.Hours() > x.share {
			t.Errorf("%s: %v of an hour go into measuring, want a share of %g at most", what, spent, x.share)
		}
	}
}
