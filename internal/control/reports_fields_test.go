package control

import (
	"math/rand"
	"reflect"
	"testing"
	"testing/quick"
)

// A field that is added to Report has to be added to its encoding too.
func TestEveryFieldOfAReportTravels(t *testing.T) {
	travels := func(sent Report) bool {
		got, rest, ok := cutReport(appendReport(nil, &sent), "")
		return ok && len(rest) == 0 && reflect.DeepEqual(got, sent)
	}
	if err := quick.Check(travels, &quick.Config{Rand: rand.New(rand.NewSource(1))}); err != nil {
		t.Error(err)
	}
}
