package hub

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/disk"
)

const (
	interval = 3 * time.Second // between progress lines
	// notable is the size in bytes below which a download is reported only if it is slow.
	notable = 10e6
)

// progress reports download progress in whole lines, because the launcher prefixes and merges the ranks' output.
type progress struct {
	w               io.Writer
	model           string
	done, total     int64
	began, reported time.Time
	writing         sync.Mutex // metadata requests run concurrently
}

func (p *progress) logf(format string, args ...any) {
	p.writing.Lock()
	defer p.writing.Unlock()
	if p.w != nil {
		fmt.Fprintf(p.w, "%s: %s\n", p.model, fmt.Sprintf(format, args...))
	}
}

func (p *progress) begin(total int64) {
	now := time.Now()
	p.done, p.total, p.began, p.reported = 0, total, now, now
	if total >= notable {
		p.logf("downloading %s", disk.Size(total))
	}
}

func (p *progress) add(n int) {
	p.done += int64(n)
	if now := time.Now(); now.Sub(p.reported) >= interval && p.done > 0 {
		p.reported = now
		rate := float64(p.done) / now.Sub(p.began).Seconds()
		left := time.Duration(float64(p.total-p.done)/rate) * time.Second
		p.logf("%s of %s, %s/s, %v left", disk.Size(p.done), disk.Size(p.total), disk.Size(int64(rate)), left)
	}
}

func (p *progress) end() {
	if p.total >= notable {
		p.logf("downloaded in %v", time.Since(p.began).Round(100*time.Millisecond))
	}
}
