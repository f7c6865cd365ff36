package cmdline

import (
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"5": 5 * time.Second, "0": 0, "0.5": 500 * time.Millisecond, "5s": 5 * time.Second,
		"1h30m": 90 * time.Minute, "-1": -time.Second, "300ms": 300 * time.Millisecond,
		"": -1, "five": -1, "5x": -1, "1h30": -1, "inf": -1, "NaN": -1, "1e3": -1, "9999999999999": -1, "5 s": -1,
	} {
		got := time.Duration(-1)
		err := duration{&got}.Set(text)
		if got != want || (err == nil) != (want != -1) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}
