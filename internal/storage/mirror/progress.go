package mirror

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/disk"
)

const (
	interval = 3 * time.Second // between progress lines
	notable  = 10e6            // smaller downloads are reported only if they are slow
)

// progress reports the progress of a download. It is a writer that counts bytes and periodically prints a line.
type progress struct {
	to      io.Writer
	address string
	total   int64
	began   time.Time

	mu          sync.Mutex
	done        int64
	lastPrinted time.Time
}

func begin(to io.Writer, address string, total int64) *progress {
	now := time.Now()
	p := &progress{to: to, address: address, total: total, began: now, lastPrinted: now}
	if total >= notable {
		p.say("fetching " + disk.Size(total))
	}
	return p
}

func (p *progress) say(text string) {
	if p.to != nil {
		fmt.Fprintf(p.to, "%s: %s\n", p.address, text)
	}
}

func (p *progress) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done += int64(len(b))
	if now := time.Now(); now.Sub(p.lastPrinted) >= interval {
		p.lastPrinted = now
		p.say(fmt.Sprintf("%s of %s, %s/s", disk.Size(p.done), disk.Size(p.total), disk.Size(int64(float64(p.done)/now.Sub(p.began).Seconds()))))
	}
	return len(b), nil
}

func (p *progress) end() {
	if p.total >= notable || p.lastPrinted != p.began {
		p.say(fmt.Sprint("fetched in ", time.Since(p.began).Round(100*time.Millisecond)))
	}
}
