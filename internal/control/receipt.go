package control

import (
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats.go"
)

// Any hub of a job may be the next to write its metrics, and any message may be lost with a broker. So a
// rank numbers its reports and keeps them until they are written, and no hub takes one after a gap.
//
//	rank                            hub
//	7 to 9, keeps from 5   ──►      has up to 6: takes them; the receipt says what is written
//	10 to 12, keeps from 8 ──╳      another hub answers
//	13 to 15, keeps from 9 ──►      has up to 9: asks again
//	9 to 15, keeps from 9  ──►      takes 10 to 15

// Receipt answers reports. Its zero value lets the rank forget them.
type Receipt struct {
	Keep       bool   `json:"keep,omitempty"` // those after this step, because they are not written yet
	Generation uint64 `json:"generation,omitempty"`
	Step       int    `json:"step,omitempty"`
}

// covers says whether a rank may forget a report that was taken.
func (c Receipt) covers(r *Report) bool {
	return !c.Keep || r.Generation < c.Generation || r.Generation == c.Generation && r.Step <= c.Step
}

// Recorder is a Handler that may be lost with reports that it has not written yet.
type Recorder interface {
	// Recorded says what is written, and whether the handler can take reports yet.
	Recorded() (written Receipt, ready bool)
}

// headerBatch has a message's batch. Without it, reports are taken as they come.
const headerBatch = "Batch"

// batch places a row of reports among all of their sender's, which are numbered from 0.
type batch struct {
	from   string
	first  uint64 // in the row
	oldest uint64 // that the sender keeps
}

func (b batch) String() string { return fmt.Sprintf("%s %d %d", b.from, b.first, b.oldest) }

func batchOf(m *nats.Msg) (b batch, ok bool) {
	_, err := fmt.Sscan(m.Header.Get(headerBatch), &b.from, &b.first, &b.oldest)
	return b, err == nil
}

// reported takes reports of one rank. Of several hubs one says that more may come.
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

// take hands on each report once and in order, or asks for all again where some are missing before them.
// What is malformed is lost, with what follows it.
func (h *Hub) take(m *nats.Msg) bool {
	b, numbered := batchOf(m)
	next := max(h.reports[b.from], b.oldest)
	if numbered && b.first > next {
		_ = h.nc.Publish(h.prefix+subjectAgain+b.from, nil) // else with its next message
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
			clear(h.reports) // those that live are asked again
		}
		h.reports[b.from] = max(next, n)
	}
	return true
}

// receiptIn reads a hub's answer. An empty one, of an older hub, has nothing kept.
func receiptIn(m *nats.Msg) (r Receipt) {
	if json.Unmarshal(m.Data, &r) != nil {
		return Receipt{}
	}
	return r
}
