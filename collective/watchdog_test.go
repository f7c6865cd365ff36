package collective

import (
	"testing"

	"github.com/gorun-ml/gorun/collective/transport"
)

// On a busy host, ranks report blocked operations in ordinary training steps, which must not allocate.
func TestRelayingAReportDoesNotAllocate(t *testing.T) {
	w := &watchdog{links: []*link{{peer: 1}, {peer: 2}}, relayed: map[recordKey]*[relayedLen]relayedReport{}}
	seq := uint32(0)
	allocs := testing.AllocsPerRun(100, func() {
		seq++
		w.handle(report{rank: 1, tag: transport.Tag{Seq: seq}}, w.links[0])
	})
	if allocs > 0 {
		t.Errorf("%v allocations per report, want 0", allocs)
	}
}
