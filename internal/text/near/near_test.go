package near

import "testing"

func TestMistakes(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{
		{"", "", 0},
		{"", "np", 2},
		{"stop", "stop", 0},
		{"stpo", "stop", 1},
		{"checkpont", "checkpoint", 1},
		{"hlep", "help", 1},
		{"Stop", "stop", 0},
		{"train", "drain", 1},
		{"stall", "nic", 5},
	} {
		if got, back := Mistakes(c.a, c.b), Mistakes(c.b, c.a); got != c.want || back != c.want {
			t.Errorf("%q, %q: %d and %d, want %d", c.a, c.b, got, back, c.want)
		}
	}
}
