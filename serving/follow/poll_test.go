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

// A release that was refused for its signature is served once its key is trusted.
func TestRotatedKeys(t *testing.T) {
	w := newWorld(t, true)
	w.promote(w.push("Identity", "x"), "")
	s := w.serve(canary.Rules{})
	s.expect(Loaded, "version 1")
	old, oldKeys := w.key, w.trusted
	w.sign()
	tag := w.push("Relu", "x")
	w.key, w.trusted = old, append(oldKeys, w.trusted...) // the record is trusted, and the bundle is not
	w.promote(tag, "")
	s.poll()
	s.expect(Refused, "not trusted")
	s.Loader.Trust(w.trusted)
	s.poll()
	s.expect(Promoted, "version 2")
}
