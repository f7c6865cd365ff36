package follow

import (
	"testing"

	"github.com/gorun-ml/gorun/serving/canary"
)

// Registries limit GETs of manifests. Polls make none while nothing changes, also for a tag that is refused.
func TestPollsPullNothing(t *testing.T) {
	w := newWorld(t, true)
	w.promote(w.push("Identity", "x"), "")
	s := w.follower(canary.Rules{})
	w.check(s.Start(t.Context()))
	defer s.Loader.Models.Close()
	defer s.Close()
	for _, tag := range []string{"unchanged", "moved without a record"} {
		s.poll()
		before := w.manifests.Load() + w.blobs.Load()
		s.poll()
		s.poll()
		if n := w.manifests.Load() + w.blobs.Load() - before; n > 0 {
			t.Errorf("tag %s: two polls fetched %d manifests and blobs", tag, n)
		}
		w.move(w.push("Relu", "x"))
	}
}
