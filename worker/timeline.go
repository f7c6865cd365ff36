package worker

import (
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// timelineSpans is how many spans a rank remembers: those of about 200 steps.
const timelineSpans = 2048

// timeline remembers when the newest steps and their parts were, for gorun trace. It takes the times
// that the bill has read anyway. A nil timeline remembers nothing.
type timeline struct {
	mu    sync.Mutex
	added int
	spans [timelineSpans]stretch
}

// stretch is a part of a step or, without a part's name, a whole step.
type stretch struct {
	part         string
	step         int
	begun, ended time.Time
}

// add remembers a stretch. It extends the last one where that is the same part and ends as this one begins.
func (t *timeline) add(s stretch) {
	if t == nil || !s.ended.After(s.begun) {
		return
	}
	t.mu.Lock()
	if last := &t.spans[(t.added+timelineSpans-1)%timelineSpans]; s.part != "" && last.part == s.part && last.ended.Equal(s.begun) {
		last.ended = s.ended
	} else {
		t.spans[t.added%timelineSpans] = s
		t.added++
	}
	t.mu.Unlock()
}

// since is all that is remembered, in seconds after began, and whether older spans were forgotten.
func (t *timeline) since(began time.Time) (spans []control.FlightSpan, forgot bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := max(0, t.added-timelineSpans)
	spans = make([]control.FlightSpan, 0, t.added-first)
	for i := first; i < t.added; i++ {
		s := &t.spans[i%timelineSpans]
		spans = append(spans, control.FlightSpan{Part: s.part, Step: s.step, Begun: secondsSince(began, s.begun), Ended: secondsSince(began, s.ended)})
	}
	return spans, first > 0
}

// secondsSince is the time from began to t, to the microsecond.
func secondsSince(began, t time.Time) float64 { return float64(t.Sub(began).Microseconds()) / 1e6 }
