package worker

import (
	"reflect"
	"testing"
)

func TestStretchesOfAJob(t *testing.T) {
	var got []stepRange
	for _, next := range []stepRange{
		{1, 4, 0},
		{1, 4, 0}, // two loops over Steps
		{2, 3, 120},
		{3, 2, 120}, // generation 2 applied no step
		{5, 4, 300},
	} {
		got = passed(got, next)
	}
	if want := []stepRange{{1, 4, 0}, {3, 2, 120}, {5, 4, 300}}; !reflect.DeepEqual(got, want) {
		t.Errorf("stretches %v, want %v", got, want)
	}
	for i := range 2 * mostStretches {
		got = passed(got, stepRange{uint64(10 + i), 2, 1000 + i})
	}
	if last := got[len(got)-1].from; len(got) != mostStretches || last != 1000+2*mostStretches-1 {
		t.Errorf("%d stretches, the last from step %d", len(got), last)
	}
}
