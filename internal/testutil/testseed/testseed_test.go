package testseed

import "testing"

func TestChoose(t *testing.T) {
	if got := choose(0, true); got != fixed {
		t.Errorf("a short test has seed %d, want %d", got, fixed)
	}
	if a, b := choose(0, false), choose(0, false); a == b {
		t.Errorf("two full runs both have seed %d", a)
	}
	for _, short := range []bool{false, true} {
		if got := choose(7, short); got != 7 {
			t.Errorf("short %t: -test-seed 7 gives seed %d", short, got)
		}
	}
}
