// Package transfer monitors downloads and uploads. A [Progress] tells the user how far a transfer has come, and a
// [Watchdog] cancels one that has stalled.
package transfer

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/text/bytesize"
)

const (
	// ReportEvery is the time between progress lines. A shorter wait is not worth reporting.
	ReportEvery = 3 * time.Second
	// NotableBytes is the size below which a transfer is reported only if it is slow.
	NotableBytes = 10e6

	maxQuietInterval = 30 * time.Second
)

// A Progress reports the progress of a transfer. It prints whole lines, because the launcher prefixes and merges the
// ranks' output. It is safe for concurrent use.
type Progress struct {
	print      func(line string)
	name, verb string
	quiet      bool // see BeginQuiet

	mu              sync.Mutex
	done, total     int64
	began, reported time.Time
}

// NewProgress returns a Progress that prints lines beginning with name, or nothing if to is nil. verb is a regular
// verb for the transfer, such as "download".
func NewProgress(to io.Writer, name, verb string) *Progress {
	if to == nil {
		to = io.Discard
	}
	return &Progress{print: func(line string) { fmt.Fprintln(to, line) }, name: name, verb: verb}
}

// BeginQuiet starts a transfer that the user didn't ask for. It is reported only if it is slow, and at growing
// intervals. total is 0 if the size is unknown. The caller need not call [Progress.End].
func BeginQuiet(print func(line string), name string, total int64) *Progress {
	now := time.Now()
	return &Progress{print: print, name: name, quiet: true, total: total, began: now, reported: now}
}

// Logf prints a line about the transfer.
func (p *Progress) Logf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.logf(format, args...)
}

func (p *Progress) logf(format string, args ...any) {
	p.print(p.name + ": " + fmt.Sprintf(format, args...))
}

// Begin starts a transfer of total bytes.
func (p *Progress) Begin(total int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.done, p.total, p.began, p.reported = 0, total, now, now
	if total >= NotableBytes {
		p.logf("%sing %s", p.verb, bytesize.Decimal(total, bytesize.Coarse))
	}
}

// Grow adds bytes to the total, for example because they must be transferred again.
func (p *Progress) Grow(bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total += bytes
}

// Add counts transferred bytes, and prints a line if one is due.
func (p *Progress) Add(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done += int64(bytes)
	now := time.Now()
	every := ReportEvery
	if p.quiet {
		every = min(every+p.reported.Sub(p.began), maxQuietInterval)
	}
	if now.Sub(p.reported) < every || p.done == 0 {
		return
	}
	p.reported = now
	rate := float64(p.done) / now.Sub(p.began).Seconds()
	if p.total == 0 {
		p.logf("%s so far, %s/s", bytesize.Decimal(p.done, bytesize.Coarse), bytesize.Decimal(int64(rate), bytesize.Coarse))
		return
	}
	left := time.Duration(float64(max(p.total-p.done, 0))/rate) * time.Second
	p.logf("%s of %s, %s/s, %v left",
		bytesize.Decimal(p.done, bytesize.Coarse), bytesize.Decimal(p.total, bytesize.Coarse), bytesize.Decimal(int64(rate), bytesize.Coarse), left)
}

// Write counts the bytes of b as transferred. It never fails.
func (p *Progress) Write(b []byte) (int, error) {
	p.Add(len(b))
	return len(b), nil
}

// End reports that the transfer has succeeded, if it was large or slow enough to be reported at all.
func (p *Progress) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.total >= NotableBytes || p.reported.After(p.began) {
		p.logf("%sed in %v", p.verb, time.Since(p.began).Round(100*time.Millisecond))
	}
}
