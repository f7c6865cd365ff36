package control

import (
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats.go"
)

// Any of a job's hubs may be the next to write the job's metrics, and any message may be lost when a broker fails.
// Therefore a rank numbers its reports and retains them until they are written, and a hub rejects reports that
// follow a gap.
//
//	rank                              hub
//	sends 7-9,   retains from 5  ──►  has up to 6: accepts; the receipt shows what is written
//	sends 10-12, retains from 8  ──╳  another hub responds
//	sends 13-15, retains from 9  ──►  has up to 9: requests a resend
//	sends 9-15,  retains from 9  ──►  accepts 10-15

// A Receipt is a hub's acknowledgment of a rank's step reports. It tells the rank which reports have been written
// to the job's metrics. The rank must keep the others in case it has to resend them. The zero value lets the rank
// discard all of them.
type Receipt struct {
	Keep       bool   `json:"keep,omitempty"` // retain the reports after Generation and Step, which are not written yet
	Generation uint64 `json:"generation,omitempty"`
	Step       int    `json:"step,omitempty"`
}

// covers reports whether receipt c allows the rank to discard step report r, which a hub has already received.
func (c Receipt) covers(r *Report) bool {
	return !c.Keep || r.Generation < c.Generation || r.Generation == c.Generation && r.Step <= c.Step
}

// A Recorder is a [Handler] that confirms which step reports it has written to the job's metrics. A handler that
// may crash between receiving reports and writing them, such as a coordinator replica, implements it. Ranks then
// keep their reports until they are confirmed.
type Recorder interface {
	// Recorded returns a receipt for the reports written so far, and whether the handler is ready to accept
	// reports.
	Recorded() (written Receipt, ready bool)
}

// headerBatch is the name of the NATS header that numbers the step reports in a message (see the type batch). If a
// message lacks the header, its reports are accepted in arrival order.
const headerBatch = "Batch"

// A batch locates the step reports of one message in the sender's sequence of reports, which is numbered from 0.
type batch struct {
	from   string
	first  uint64 // number of the first report in the message
	oldest uint64 // number of the oldest report that the sender retains
}

func (b batch) String() string { return fmt.Sprintf("%s %d %d", b.from, b.first, b.oldest) }

func batchOf(m *nats.Msg) (b batch, ok bool) {
	_, err := fmt.Sscan(m.Header.Get(headerBatch), &b.from, &b.first, &b.oldest)
	return b, err == nil
}

// reported handles a batch of step reports from one rank. Only the leader acknowledges the batch. While there is no
// leader, any hub does.
func (h *Hub) reported(m *nats.Msg) {
	receipt, ready := Receipt{}, true
	if r, ok := h.handler.(Recorder); ok {
		receipt, ready = r.Recorded()
	}
	if !ready {
		return
	}
	taken, role := h.take(m), h.role()
	if !taken || role != Leads {
		receipt = Receipt{Keep: true}
	}
	if role == Leads || role == Leaderless {
		h.respond(m, receipt)
	}
}

// take delivers each report to the handler once and in order. If there is a gap before the batch, it requests a
// resend and returns false. A malformed report is dropped, together with the rest of the batch.
func (h *Hub) take(m *nats.Msg) bool {
	b, numbered := batchOf(m)
	next := max(h.reports[b.from], b.oldest)
	if numbered && b.first > next {
		_ = h.nc.Publish(h.prefix+subjectAgain+b.from, nil) // on failure, the sender's next message triggers another request
		return false
	}
	n, member := b.first, ""
	for row := m.Data; len(row) > 0; n++ {
		r, rest, ok := cutReport(row, member)
		if !ok {
			break
		}
		if n >= next {
			h.handler.Reported(r)
		}
		member, row = r.Member, rest
	}
	if numbered {
		if len(h.reports) >= maxSenders {
			clear(h.reports) // active senders will be asked to resend
		}
		h.reports[b.from] = max(next, n)
	}
	return true
}

// receiptIn decodes a hub's acknowledgment of step reports. Older hubs send an empty response, which means that the
// rank need not retain any reports.
func receiptIn(m *nats.Msg) (r Receipt) {
	if json.Unmarshal(m.Data, &r) != nil {
		return Receipt{}
	}
	return r
}
