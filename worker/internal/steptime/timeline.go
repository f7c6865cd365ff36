package steptime

import (
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// timelineSpans is the number of spans that a rank keeps, enough for about 200 steps.
const timelineSpans = 2048

// A timeline records the timing of recent steps for gorun trace. It reuses the clock readings of a Timer. A nil
// timeline records nothing.
type timeline struct {
	mu    sync.Mutex
	added int
	spans [timelineSpans]span
}

// A span is a timed interval within a step, where phase is a name such as "compute". If phase is empty,
// it is a whole step.
type span struct {
	phase        string
	step         int
	begun, ended time.Time
}

// add records a span, merging it with the previous one if they are adjacent and of the same kind.
func (t *timeline) add(s span) {
	if t == nil || !s.ended.After(s.begun) {
		return
	}
	t.mu.Lock()
	if last := &t.spans[(t.added+timelineSpans-1)%timelineSpans]; s.phase != "" && last.phase == s.phase && last.ended.Equal(s.begun) {
		last.ended = s.ended
	} else {
		t.spans[t.added%timelineSpans] = s
		t.added++
	}
	t.mu.Unlock()
}

// since returns the recorded spans in seconds since began, and reports whether older spans were dropped.
func (t *timeline) since(began time.Time) (spans []control.FlightSpan, dropped bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := max(0, t.added-timelineSpans)
	spans = make([]control.FlightSpan, 0, t.added-first)
	for i := first; i < t.added; i++ {
		s := &t.spans[i%timelineSpans]
		spans = append(spans, control.FlightSpan{Part: s.phase, Step: s.step, Begun: secondsSince(began, s.begun), Ended: secondsSince(began, s.ended)})
	}
	return spans, first > 0
}

// secondsSince returns the seconds from began to t, with microsecond precision.
func secondsSince(began, t time.Time) float64 { return float64(t.Sub(began).Microseconds()) / 1e6 }
