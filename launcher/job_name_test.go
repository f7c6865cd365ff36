package launcher

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// drawName skips the names of running and finished jobs.
func TestNamesOfKnownJobs(t *testing.T) {
	runtime, state := filepath.Join(t.TempDir(), "run"), t.TempDir()
	for _, x := range []struct{ id, running, ended, want string }{
		{"", "f048", "0001", "abcd"},
		{"12", "12-f048", "12-0001", "12-abcd"},
		{"13", "f048", "12-f048", "13-f048"}, // the same suffix with another prefix is allowed
	} {
		entry, err := joblist.Enter(runtime, joblist.Entry{Job: x.running, PID: os.Getpid()})
		if err != nil {
			t.Fatal(err)
		}
		if err := journal.KeepPast(state, []control.Event{{Job: x.ended, Event: control.EventEnd}}); err != nil {
			t.Fatal(err)
		}
		random := bytes.NewReader([]byte{0xf0, 0x48, 0x00, 0x01, 0xf0, 0x48, 0xab, 0xcd})
		if got := drawName(x.id, knownJobs(runtime, state), random); got != x.want {
			t.Errorf("with %s running and %s ended, a job is named %s, want %s", x.running, x.ended, got, x.want)
		}
		entry.Leave()
	}
}

// drawName returns even if every name that it draws is taken.
func TestNamesRunOut(t *testing.T) {
	if got := drawName("", map[string]bool{"0000": true}, zeros{}); got != "0000" {
		t.Errorf("it is named %s, want 0000", got)
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }
