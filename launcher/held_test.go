package launcher

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/broker/brokertest"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/internal/jobfiles"
	"github.com/gorun-ml/gorun/launcher/job"
)

// If the program is rebuilt while a job runs, ranks that start later on any host still run the original binary.
func TestAJobKeepsItsProgram(t *testing.T) {
	secret := [control.SecretBytes]byte{1, 2, 3}
	b, hub := brokertest.Start(t, secret)
	agents, err := hub.ServeAgents(func(control.AgentNews) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	far, err := control.Dial(t.Context(), control.Env{Job: "j1", Broker: b.Addr(), Member: "agent far"}, secret)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = far.Close() })

	path := filepath.Join(t.TempDir(), "train")
	put := func(program string) {
		t.Helper()
		if err := os.WriteFile(path+".new", []byte(program), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil { // as go build does
			t.Fatal(err)
		}
	}
	put("the first")
	l := &launch{Options: Options{Program: path, Bind: DefaultBind}, host: "h", sites: &sites{}}
	if l.bin, err = build.Program(t.Context(), path, t.TempDir(), false, nil); err != nil {
		t.Fatal(err)
	}
	if err := l.offer(agents); err != nil {
		t.Fatal(err)
	}
	put("another")
	o, err := l.order(job.Start{Member: "0.1", Place: job.Place{Host: "h", First: "h"}})
	if err != nil {
		t.Fatal(err)
	}
	if here, err := os.ReadFile(cmp.Or(o.Held, o.Path)); err != nil || string(here) != "the first" {
		t.Errorf("this host starts %q (%v)", here, err)
	}
	stager := jobfiles.NewStager(t.TempDir(), "", func(digest string, w io.Writer) error { return far.Fetch(t.Context(), digest, w) })
	if o, err = stager.Stage(l.task); err != nil {
		t.Fatal(err)
	}
	if there, err := os.ReadFile(o.Path); err != nil || string(there) != "the first" {
		t.Errorf("another host starts %q (%v)", there, err)
	}
}
