package control

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// recorder is a handler that always reports step 2 as the last step written.
type recorder struct {
	*log
}

func (r *recorder) Recorded() (Receipt, bool) { return Receipt{Keep: true, Step: 2}, true }

// steps returns the steps reported so far.
func (l *log) steps() (all []int) {
	for len(l.reports) > 0 {
		all = append(all, (<-l.reports).Step)
	}
	return all
}

// When a hub closes with steps that it has received but not written, the client resends them to the next hub.
func TestTheNextHubGetsWhatIsNotWritten(t *testing.T) {
	for _, how := range []string{"it announces its turn", "it sees a gap"} {
		t.Run(how, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			b := startTestBroker(t)
			first, err := NewHub(b.connect(), "j1", rendezvous.NewMemory(), &recorder{log: newLog()})
			must(err)
			c := b.dial("m0")
			for step := 1; step <= 5; step++ {
				must(c.Report(Report{Step: step}))
			}
			must(errors.Join(c.reports.drain(t.Context()), first.Close()))
			heard, want := &recorder{log: newLog()}, []int{3, 4, 5}
			next, err := NewHub(b.connect(), "j1", rendezvous.NewMemory(), heard)
			must(err)
			defer next.Close()
			if how == "it sees a gap" {
				must(c.Report(Report{Step: 6}))
				want = append(want, 6)
			} else {
				must(errors.Join(next.Turn(), c.Say(t.Context(), "answered after the turn")))
			}
			must(c.Close())
			if got := heard.steps(); !slices.Equal(got, want) {
				t.Errorf("it has steps %v, want %v", got, want)
			}
		})
	}
}

// Each of the first six messages is delivered, is lost, or has its response lost, in every combination.
func TestReportsArriveOnceWhateverIsLost(t *testing.T) {
	for schedule := range 3 * 3 * 3 * 3 * 3 * 3 {
		synctest.Test(t, func(t *testing.T) {
			heard, fates := &log{reports: make(chan Report, 64)}, schedule
			h := &Hub{handler: heard, reports: map[string]uint64{}}
			p := newReporter(t.Context(), func(b batch, row []byte) (Receipt, error) {
				fate := fates % 3
				fates, b.from = fates/3, "m0"
				if fate != 1 {
					h.take(&nats.Msg{Header: nats.Header{headerBatch: {b.String()}}, Data: row})
				}
				if fate != 0 {
					return Receipt{}, nats.ErrTimeout
				}
				return Receipt{Keep: true, Step: len(heard.reports) - 1}, nil
			})
			want := []int{1, 2, 3, 4}
			for _, step := range want {
				p.gather(report{Report: Report{Step: step}})
				p.deliver()
			}
			if got := heard.steps(); !slices.Equal(got, want) || len(p.kept) != 1 {
				t.Fatalf("schedule %d: steps %v arrived and %d are kept, want %v and 1", schedule, got, len(p.kept), want)
			}
		})
	}
}

func TestKeptReportsAreBounded(t *testing.T) {
	p := newReporter(t.Context(), func(batch, []byte) (Receipt, error) { return Receipt{Keep: true}, nil })
	for step := range maxReports + 10 {
		p.gather(report{Report: Report{Step: step + 1}})
		p.deliver()
	}
	if len(p.kept) != maxReports || p.kept[0].Step != 11 {
		t.Errorf("%d are kept from step %d, want %d from 11", len(p.kept), p.kept[0].Step, maxReports)
	}
}

// FuzzBatch checks that a parsed header survives a round trip.
func FuzzBatch(f *testing.F) {
	for _, seed := range []string{"a 0 0", "a 7 5", "a 5 7", "a -1", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, header string) {
		b, ok := batchOf(&nats.Msg{Header: nats.Header{headerBatch: {header}}})
		if again, _ := batchOf(&nats.Msg{Header: nats.Header{headerBatch: {b.String()}}}); ok && again != b {
			t.Errorf("%q is %v, and then %v", header, b, again)
		}
	})
}
