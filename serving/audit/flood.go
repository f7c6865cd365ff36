package audit

import "time"

// Refused requests are free for an attacker to send, so only a limited number per minute are logged.
const (
	window      = time.Minute
	maxRefusals = 100 // per window
	maxOfOne    = 10  // per caller and window, so that one caller's flood cannot hide other callers
)

// flood counts the refused requests of the current one-minute window, to limit how many of them are logged.
type flood struct {
	timer   *time.Timer // ends the window; nil if no window is open
	of      map[string]int
	written int
	omitted int
}

// Refuse is like Append, for a refused request, but does not sync the file. Beyond a limit it only counts refusals,
// and writes one entry per minute with the number omitted. key identifies the caller.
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
	if f.written >= maxRefusals || f.of[key] >= maxOfOne {
		f.omitted++
		return
	}
	f.written++
	f.of[key]++
	l.keep(e)
}

// sumUp ends the current window of refused requests, and logs how many of them were left out of the log.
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
