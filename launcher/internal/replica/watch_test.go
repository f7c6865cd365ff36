package replica

import (
	"testing"
	"time"
)

func TestWatch(t *testing.T) {
	now := time.Unix(1000, 0)
	w := newWatch(now)
	if w.due(now.Add(-1), time.Time{}) || !w.due(now.Add(maxJitter), time.Time{}) {
		t.Errorf("want a first look within %v of the start", maxJitter)
	}
	for range 100 {
		contact := now.Add(time.Minute)
		now = contact
		if w.due(contact.Add(heartbeatTimeout-1), contact) {
			t.Errorf("it looks before %v have passed", heartbeatTimeout)
		}
		if !w.due(contact.Add(heartbeatTimeout+maxJitter), contact) {
			t.Errorf("it doesn't look when %v have passed", heartbeatTimeout+maxJitter)
		}
		if w.due(contact.Add(heartbeatTimeout+maxJitter+heartbeatTimeout-1), contact) {
			t.Errorf("it looks again before %v have passed", heartbeatTimeout)
		}
	}
}
