package launcher

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// Once a job's final outputs are written, a new leader writes nothing more, even if it knows of the end only from a
// snapshot.
func TestNobodyWritesAfterTheEnd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "m.jsonl")
	newKeeper := func() *coordinator {
		k := &coordinator{engine: newEngine(), l: &launch{Options: Options{Metrics: path}}}
		k.metrics = new(journal.MetricsFile)
		if err := k.metrics.Write([]journal.Metrics{{Generation: 1, Step: 7}}); err != nil {
			t.Fatal(err)
		}
		return k
	}
	there := func() bool {
		t.Helper()
		_, err := os.Stat(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		return err == nil
	}
	first := newKeeper()
	first.write(true)
	if err := first.metrics.Flush(); err != nil || !there() {
		t.Fatal("who leads has written nothing", err)
	}
	if err := first.Apply(1, job.Record{At: time.Unix(9, 0), Told: true}.Encode()); err != nil {
		t.Fatal(err)
	}
	if !first.at.IsZero() {
		t.Errorf("the job's time goes on to %v", first.at)
	}
	first.write(false)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	memory, err := first.Snapshot()
	if err != nil || !json.Valid(memory) {
		t.Fatal(err)
	}
	second := newKeeper()
	if err := second.Restore(memory); err != nil {
		t.Fatal(err)
	}
	for _, k := range []*coordinator{first, second} {
		k.write(true)
		if there() || !k.isFinalized() {
			t.Error("a keeper writes metrics that were moved away")
		}
	}
}

// A leader may die before it has replicated the last step reports, and a waiting rank does not report again.
// Followers therefore keep reports until they are committed, so that the next leader can propose them.
func TestReportsAreKeptUntilTold(t *testing.T) {
	far, near := control.Report{Member: "a", Generation: 2, Step: 9}, control.Report{Member: "b", Generation: 2, Step: 7}
	k := &coordinator{engine: newEngine()}
	k.news, k.share = map[string]control.Report{"a": far, "b": near}, k.propose
	k.commitReports() // this replica is not the leader
	if len(k.news) != 2 {
		t.Fatalf("a keeper that doesn't lead forgets: %v are left", k.news)
	}
	for _, x := range []struct {
		told control.Report
		left int
	}{{control.Report{Member: "c", Generation: 1, Step: 20}, 2}, {near, 1}, {far, 0}} {
		if err := k.Apply(1, job.Record{At: time.Unix(9, 0), Reported: &x.told}.Encode()); err != nil {
			t.Fatal(err)
		}
		if len(k.news) != x.left {
			t.Errorf("all know of step %d of generation %d, and %v are left to tell", x.told.Step, x.told.Generation, k.news)
		}
	}
}

// dismissals records the agents that are told to exit.
type dismissals struct {
	starter
	agents []string
}

func (d *dismissals) dismiss(agent string) { d.agents = append(d.agents, agent) }

func TestAnAgentThatComesAfterTheEndIsToldToEnd(t *testing.T) {
	told := &dismissals{}
	k := &coordinator{engine: newEngine()}
	k.agent = told
	close(k.over)
	late := control.AgentNews{Host: "h5+3fa2c1", Hello: &control.AgentHello{Host: "h5", Slots: 2}}
	if err := k.Apply(1, job.Record{At: time.Unix(9, 0), Agent: &late}.Encode()); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(told.agents, []string{late.Host}) {
		t.Errorf("%q are told to end, want %s", told.agents, late.Host)
	}
}
