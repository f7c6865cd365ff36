package control

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/net/retry"
)

// A reporter sends step reports from a background goroutine, so that a training step never blocks on a socket.
// Adding a report does not allocate.
//
// Queued reports are batched into one message. The next message is sent only after the hub has acknowledged the
// previous one and a short delay has passed, because reporting short steps individually would cost more than
// running them. A slow hub therefore has at most one pending message per rank, and other messages from ranks and
// new members are still handled promptly.
type reporter struct {
	send  sendReports
	queue chan report
	hurry chan struct{}  // signaled when a caller is waiting for the queue to drain
	again chan *nats.Msg // signaled when a hub may lack reports that another hub accepted
	pace  time.Duration  // delay between messages
	life  context.Context

	// Only run accesses the following fields.
	kept   []Report // reports not yet known to be written
	oldest uint64   // sequence number of kept[0]
	taken  int      // number of reports in kept that a hub has acknowledged
	row    []byte
}

// sendReports makes one attempt to send a batch of encoded reports.
type sendReports func(b batch, row []byte) (Receipt, error)

func (c *Client) sendReports(b batch, row []byte) (Receipt, error) {
	b.from = c.from
	m := &nats.Msg{Subject: c.prefix + subjectReport, Header: nats.Header{headerBatch: {b.String()}}, Data: row}
	answer, err := c.exchange(c.link.life, m, reportAckTimeout)
	if err != nil {
		return Receipt{}, err
	}
	return receiptIn(answer), nil
}

// maxReports is the capacity of a rank's queue of step reports. When the queue is full, reports are dropped and
// their steps are missing from the metrics. That happens quickly if the sending goroutine is starved of CPU. The
// same limit applies to the reports that a rank keeps because a hub has acknowledged but not yet written them.
const maxReports = 4096

const (
	// maxBatch and maxBatchBytes limit the number of reports and bytes in one message.
	maxBatch      = 256
	maxBatchBytes = MaxMessage / 4
	// reportAckTimeout limits the wait for the acknowledgment of step reports. Without it, the wait would not end
	// if no hub is listening.
	reportAckTimeout = time.Second
	// usualPace is the default delay between a rank's messages with step reports. When all cores are busy, each
	// message preempts a rank: one message every 10 ms costs 10% of the time of 3 ms steps.
	usualPace = 50 * time.Millisecond
)

// A report is a queue entry: either a Report or, if drained is not nil, a flush marker.
type report struct {
	Report
	drained chan<- struct{}
}

func newReporter(life context.Context, send sendReports) *reporter {
	return &reporter{
		send: send, life: life, pace: usualPace,
		queue: make(chan report, maxReports), hurry: make(chan struct{}, 1), again: make(chan *nats.Msg, 1),
	}
}

// add queues r, or drops it if the queue is full. It also drops a report with non-finite values, which hubs would
// reject and which would block all later reports.
func (p *reporter) add(r Report) {
	if !r.finite() {
		return
	}
	select {
	case p.queue <- report{Report: r}:
	default:
	}
}

// drain blocks until a hub has acknowledged all reports added so far.
func (p *reporter) drain(ctx context.Context) error {
	drained := make(chan struct{})
	select {
	case p.queue <- report{drained: drained}:
		select {
		case p.hurry <- struct{}{}:
		default:
		}
	case <-p.life.Done():
		return context.Cause(p.life)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case <-drained:
		return nil
	case <-p.life.Done():
		return context.Cause(p.life)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// run sends reports until life is done. It reuses its buffers.
func (p *reporter) run() {
	soon := time.NewTimer(0)
	defer soon.Stop()
	for {
		select {
		case <-soon.C:
		case <-p.hurry:
		case <-p.life.Done():
			return
		}
		var drained chan<- struct{}
		select {
		case r := <-p.queue:
			drained = p.gather(r)
		case <-p.again:
			p.taken = 0
		case <-p.life.Done():
			return
		}
		if !p.deliver() {
			return
		}
		if len(p.queue) < maxBatch {
			soon.Reset(p.pace)
		} else {
			soon.Reset(0) // steps are so short that a delay would overflow the queue
		}
		if drained != nil {
			close(drained)
		}
	}
}

// gather appends r and the next queued reports to p.kept, the reports to deliver. If it reaches a flush marker (see
// the type report), it stops and returns the marker's channel.
func (p *reporter) gather(r report) (drained chan<- struct{}) {
	for n := 1; r.drained == nil; n++ {
		p.kept = append(p.kept, r.Report)
		if n == maxBatch || len(p.queue) == 0 {
			break
		}
		r = <-p.queue // doesn't block: this is the only receiver
	}
	return r.drained
}

// deliver sends step reports, retrying as needed, until a hub has acknowledged all of p.kept. It returns false if
// the client shuts down first.
func (p *reporter) deliver() bool {
	for try := 0; ; {
		select {
		case <-p.again:
			p.taken = 0
		default:
		}
		if p.taken == len(p.kept) {
			return true
		}
		end := p.taken
		for p.row = p.row[:0]; end < min(len(p.kept), p.taken+maxBatch) && len(p.row) < maxBatchBytes; end++ {
			p.row = appendReport(p.row, &p.kept[end])
		}
		receipt, err := p.send(batch{first: p.oldest + uint64(p.taken), oldest: p.oldest}, p.row)
		if err == nil {
			p.taken = end
			p.forget(receipt)
			continue
		}
		try++
		if retry.Sleep(p.life, backoff(try)) != nil {
			return false
		}
	}
}

// forget discards the reports that have been written, and the oldest reports in excess of maxReports.
func (p *reporter) forget(written Receipt) {
	n := max(p.taken-maxReports, 0)
	for n < p.taken && written.covers(&p.kept[n]) {
		n++
	}
	p.kept, p.oldest, p.taken = slices.Delete(p.kept, 0, n), p.oldest+uint64(n), p.taken-n
}
