package late

import (
	"testing"
	"testing/synctest"
	"time"
)

// On a machine that is never late nothing is added, however long it takes.
func TestAPunctualMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop := Watch()
		<-time.After(time.Minute)
		if by := stop(); by != 0 {
			t.Errorf("late by %v, want not at all", by)
		}
	})
}

func TestBound(t *testing.T) {
	want := time.Second
	if testing.Short() {
		want = hangTimeout
	}
	if got := Bound(time.Second); got != want {
		t.Errorf("Bound(1s) = %v, want %v", got, want)
	}
	if got := Bound(time.Hour); got != time.Hour {
		t.Errorf("Bound(1h) = %v, want 1h", got)
	}
}
