package job

import (
	"errors"
	"fmt"
	"reflect"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func TestRecordsHoldEvents(t *testing.T) {
	at := time.UnixMicro(1_700_000_000_123_456).UTC()
	for _, e := range []Event{
		Started{"1.1", 7},
		fetching{"1.1", "3 MB so far"},
		Launched{"1.1", true},
		NotStarted{"1.1", errors.New("no such file")},
		Exited{"1.1", Ending{Status: 3}},
		Exited{"1.1", Ending{Status: 137, Signal: syscall.SIGKILL}},
		Exited{"1.1", Ending{Status: 137, Signal: syscall.SIGKILL, Starved: true, Limit: 200 << 20}},
		Drained{"1.1", Tail{Lines: []string{"a", "b"}, Panic: "panic: x"}},
		Registered{rendezvous.Member{ID: "1.1", Host: "h1", Addr: "10.0.0.1:5", Slot: 1, PID: 7}},
		Reported{control.Report{Member: "0.1", Generation: 1, Size: 2, Step: 5, Epoch: 1}},
		Failed{control.Failure{Member: "1.1", Kind: control.KindData, Detail: "cut off"}},
		Finished{control.Finish{Member: "1.1", Generation: 2, Step: 9, Summary: []string{"accuracy 97 %"}}},
		Saved{control.Saved{Generation: 1, Step: 4, Path: "/x"}},
		Stranded{control.Stranded{Member: "1.1", Generation: 3}, "0.1"},
		Said{"1.1", "a line"},
		HostLost{"h2", "it doesn't answer any more"},
		StopAsked{Signal: syscall.SIGTERM, Relayed: true},
		StopAsked{Signal: syscall.SIGINT, By: "ann", Now: true},
		Stalled{"1.1", "sent no heartbeat", true, true},
		Slowed{slowness{Member: "1.1", Own: 40.5, Typical: 10, Steps: 50, Evict: true}},
		Holds{"1.1", []control.Shard{{From: 1.0 / 3, To: 2.0 / 3}}},
		Awaited{"1.1", "sent no heartbeat", time.Minute, true},
		HostPaused{"h2", true, true},
		ResizeAsked{5, "ann"},
		HostUp{"h9", "h9+aa", 4, control.AgentHello{Host: "h9", Slots: 4, Addr: "10.0.0.9"}},
		DrainAsked{Host: "h2", By: "ann", Undo: true},
		DrainAsked{Host: "h2", By: "its agent was asked to stop", Leaves: true, Last: true},
		Broken{errors.New("no space")},
		Tick{},
	} {
		r, err := DecodeRecord(RecordOf(e, at).Encode())
		if err != nil {
			t.Fatalf("%#v: %v", e, err)
		}
		if got := r.Event(); !reflect.DeepEqual(got, e) {
			t.Errorf("%#v comes back as %#v", e, got)
		}
		if !r.At.Equal(at) {
			t.Errorf("%#v comes back with the time %v, want %v", e, r.At, at)
		}
	}
	if _, err := DecodeRecord([]byte("{")); err == nil {
		t.Error("half a record is read")
	}
}

func TestHistoryForgetsWhatLaterRecordsSay(t *testing.T) {
	report := func(rank, step int) Record {
		r := control.Report{Member: fmt.Sprintf("%d.1", rank), Rank: rank, Generation: 1, Size: 2, Step: step, Epoch: 1}
		return RecordOf(Reported{r}, time.UnixMicro(int64(step)))
	}
	saved := func(path string) Record { return RecordOf(Saved{control.Saved{Path: path}}, time.UnixMicro(0)) }
	lost := RecordOf(HostLost{"h2", "x"}, time.UnixMicro(0))
	var h History
	for step := range 1000 {
		h.Add(report(0, step), false)
		h.Add(report(1, step), false)
		h.Add(Record{At: time.UnixMicro(1)}, false)
	}
	h.Add(report(1, 1000), true) // this report triggered a decision
	h.Add(saved("a"), false)
	h.Add(lost, true)
	for step := range 1000 {
		h.Add(report(1, 1001+step), false)
	}
	h.Add(Record{At: time.UnixMicro(1)}, true)
	want := History{report(0, 999), report(1, 999), report(1, 1000), saved("a"), lost, report(1, 2000), {At: time.UnixMicro(1)}}
	for i, decided := range []bool{false, false, true, false, true, false, true} {
		want[i].decided = decided
	}
	if !reflect.DeepEqual(h, want) {
		t.Errorf("%d records are kept:\n%+v\nwant %d:\n%+v", len(h), h, len(want), want)
	}
	for i := range 3000 {
		h.Add(RecordOf(Said{"0.1", fmt.Sprint(i)}, time.UnixMicro(2)), true)
	}
	if n := len(want) + maxSaid; len(h) != n || h[len(want)].Said.Line != fmt.Sprint(3000-maxSaid) || !reflect.DeepEqual(h[:len(want)], want) {
		t.Errorf("%d records are kept, want %d of which the first line is the %dth", len(h), n, 3000-maxSaid)
	}
}
