package control

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
)

// reporter sends reports from a goroutine of its own, so that a training step never waits
// for a socket. Adding one allocates nothing.
//
// What has piled up goes in one message, and the next one when the hub has taken that, and
// not at once: short steps would cost more to tell than to do. So a hub that is slower than
// all ranks together has at most a message of each before it, and what ranks and newcomers
// have to say beside that is soon heard.
type reporter struct {
	send  sendReports
	queue chan report
	hurry chan struct{}  // somebody waits for what is in the queue
	again chan *nats.Msg // a hub may miss reports that another has taken
	pace  time.Duration  // between two messages
	life  context.Context

	// These belong to run.
	kept   []Report // not known to be written
	oldest uint64   // the number of the first of them
	taken  int      // how many of them a hub has answered
	row    []byte
}

// sendReports makes one attempt to have a row of reports taken.
type sendReports func(b batch, row []byte) (Receipt, error)

func (c *Client) sendReports(b batch, row []byte) (Receipt, error) {
	b.from = c.from
	m := &nats.Msg{Subject: c.prefix + subjectReport, Header: nats.Header{headerBatch: {b.String()}}, Data: row}
	answer, err := c.exchange(c.link.life, m, takenWithin)
	if err != nil {
		return Receipt{}, err
	}
	return receiptIn(answer), nil
}

// maxReports is how many steps a sender may be behind, which a starved process soon is, until
// they are missing in the metrics. It keeps as many that were taken and are not written.
const maxReports = 4096

const (
	// maxBatch is how many reports a message has at most, or bytes, whatever comes first.
	maxBatch      = 256
	maxBatchBytes = MaxMessage / 4
	// takenWithin bounds the wait until a message was taken: nobody may be there to say so.
	takenWithin = time.Second
	// usualPace is the time between two messages, where nobody hurries. Each costs the ranks of a
	// machine whose cores all compute a turn: every 10 ms, a tenth of steps of 3 ms.
	usualPace = 50 * time.Millisecond
)

// report is one entry of the queue: a Report, or where drained isn't nil a mark.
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

// add queues r, or drops it where the queue is full. One that no hub would take would hold up all after it.
func (p *reporter) add(r Report) {
	if !r.finite() {
		return
	}
	select {
	case p.queue <- report{Report: r}:
	default:
	}
}

// drain returns when all that was added before has been taken.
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

// run sends until life ends. It reuses its buffers.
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
			soon.Reset(0) // steps are so short that pausing would lose some
		}
		if drained != nil {
			close(drained)
		}
	}
}

// gather keeps r and what has piled up behind it, up to a mark, which it returns.
func (p *reporter) gather(r report) (drained chan<- struct{}) {
	for n := 1; r.drained == nil; n++ {
		p.kept = append(p.kept, r.Report)
		if n == maxBatch || len(p.queue) == 0 {
			break
		}
		r = <-p.queue // nobody else takes from it
	}
	return r.drained
}

// deliver sends until all that is kept was taken. It returns false if life ends before.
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
		} else if try++; wait(p.life, pause(try)) != nil {
			return false
		}
	}
}

// forget drops the reports that are written, and the oldest of too many.
func (p *reporter) forget(written Receipt) {
	n := max(p.taken-maxReports, 0)
	for n < p.taken && written.covers(&p.kept[n]) {
		n++
	}
	p.kept, p.oldest, p.taken = slices.Delete(p.kept, 0, n), p.oldest+uint64(n), p.taken-n
}
