package mirror

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/disk"
)

const (
	interval = 3 * time.Second // between two lines
	notable  = 10e6            // fewer bytes are mentioned only if they are slow
)

// progress counts what is written to it, and tells of that in whole lines.
type progress struct {
	to      io.Writer
	address string
	total   int64
	began   time.Time

	mu   sync.Mutex
	done int64
	told time.Time
}

func begin(to io.Writer, address string, total int64) *progress {
	now := time.Now()
	p := &progress{to: to, address: address, total: total, began: now, told: now}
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
	if now := time.Now(); now.Sub(p.told) >= interval {
		p.told = now
		p.say(fmt.Sprintf("%s of %s, %s/s", disk.Size(p.done), disk.Size(p.total), disk.Size(int64(float64(p.done)/now.Sub(p.began).Seconds()))))
	}
	return len(b), nil
}

func (p *progress) end() {
	if p.total >= notable || p.told != p.began {
		p.say(fmt.Sprint("fetched in ", time.Since(p.began).Round(100*time.Millisecond)))
	}
}
