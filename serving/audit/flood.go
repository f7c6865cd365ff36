package audit

import "time"

// Refusals cost those who are refused nothing, so only some of each minute get a line.
const (
	window       = time.Minute
	mostRefusals = 100 // of a window
	mostOfOne    = 10  // of them for one caller, so that a flood hides nobody else
)

// flood counts the refusals of a window.
type flood struct {
	timer   *time.Timer // ends the window; nil if none has begun
	of      map[string]int
	written int
	omitted int
}

// Refuse is Append for a request that was refused, and doesn't wait for the disk. Past a bound it only
// counts, and one entry a minute says how many were left out. Callers are told apart by their key.
func (l *Log) Refuse(key string, e Entry) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return
	}
	f := &l.refusals
	if f.timer == nil {
		f.of = make(map[string]int)
		f.timer = time.AfterFunc(window, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.sumUp()
		})
	}
	if f.written >= mostRefusals || f.of[key] >= mostOfOne {
		f.omitted++
		return
	}
	f.written++
	f.of[key]++
	l.keep(e)
}

// sumUp ends the window.
func (l *Log) sumUp() {
	f := l.refusals
	l.refusals = flood{}
	if f.timer != nil {
		f.timer.Stop()
	}
	if f.omitted > 0 {
		l.keep(Entry{Event: "omitted", Count: f.omitted, Reason: "more requests were refused within a minute than get a line"})
	}
}
