package steptime

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestSplitWait(t *testing.T) {
	now := time.Now()
	for _, x := range []struct {
		name                  string
		longest, mine         int // seconds
		waited, wait, counted int
	}{
		{"the slowest rank", 50, 50, 4, 0, 4},
		{"a fast rank", 50, 20, 34, 30, 4},
		{"a rank that waited less than the difference", 50, 20, 25, 25, 0},
		{"the first step", 0, 0, 7, 7, 0},
	} {
		seconds := func(n int) time.Duration { return time.Duration(n) * time.Second }
		b := Timer{at: now.Add(-seconds(x.waited))}
		b.SplitWait(int64(seconds(x.longest)), int64(seconds(x.mine)))
		if d := b.spent[Wait] - seconds(x.wait); d.Abs() > time.Second {
			t.Errorf("%s: wait %v, want %d s", x.name, b.spent[Wait], x.wait)
		}
		if d := b.spent[Comm] - seconds(x.counted); d.Abs() > time.Second {
			t.Errorf("%s: comm %v, want %d s", x.name, b.spent[Comm], x.counted)
		}
	}
}

// The spans of a step are contiguous, cover the whole step, and match its report.
func TestTimelineMatchesTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Activity
		var b Timer
		a.Start()
		b.Open(&a)
		for step := 1; step <= timelineSpans; step++ {
			for _, phase := range []Phase{Input, Compute, Compute} {
				<-time.After(time.Second)
				b.Record(phase)
			}
			<-time.After(4 * time.Second)
			b.SplitWait(int64(5*time.Second), int64(2*time.Second))
			b.Close(&control.Report{Step: step})
		}
		spans, dropped := a.Spans()
		at := 7.0 * (timelineSpans - 1)
		want := []control.FlightSpan{
			{Part: "input", Begun: at, Ended: at + 1},
			{Part: "compute", Begun: at + 1, Ended: at + 3},
			{Part: "wait", Begun: at + 3, Ended: at + 6},
			{Part: "comm", Begun: at + 6, Ended: at + 7},
			{Step: timelineSpans, Begun: at, Ended: at + 7},
		}
		if got := spans[len(spans)-len(want):]; !dropped || len(spans) != timelineSpans || !slices.Equal(got, want) {
			t.Errorf("%d spans, the last %v: want %d, the last %v", len(spans), got, timelineSpans, want)
		}
	})
}

// BenchmarkTimeline measures the per-step overhead of gorun trace, which records seven spans and the step itself.
func BenchmarkTimeline(b *testing.B) {
	var line timeline
	begun := time.Now()
	ended := begun.Add(time.Millisecond)
	b.ReportAllocs()
	for b.Loop() {
		for _, part := range [...]string{"other", "input", "compute", "wait", "comm", "optimizer", "save", ""} {
			line.add(span{phase: part, begun: begun, ended: ended})
		}
	}
}
