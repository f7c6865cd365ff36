package hostsel

import (
	"testing"
	"time"
)

func TestStatusThrottle(t *testing.T) {
	var said statusThrottle
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		after time.Duration
		text  string
		want  bool
	}{
		{0, "second of 2", true},
		{time.Minute, "second of 2", false},
		{time.Minute, "first of 2", true},
		{time.Minute + statusInterval/2, "first of 1", false}, // too soon
		{time.Minute + statusInterval, "first of 1", true},
		{time.Hour, "first of 1", false},
	} {
		if got := said.allow(c.text, now.Add(c.after)); got != c.want {
			t.Errorf("after %v %q is told: %v, want %v", c.after, c.text, got, c.want)
		}
	}
}

// Polling the queue needs a connection to each host. On a large cluster a queued job polls less often, but often
// enough to keep its position.
func TestLookingTakesLittle(t *testing.T) {
	for hosts, want := range map[int]time.Duration{1: time.Second, 50: time.Second, 100: 2 * time.Second, 10000: 20 * time.Second} {
		if got := pollInterval(hosts); got != want {
			t.Errorf("with %d hosts every %v, want %v", hosts, got, want)
		}
	}
}
