package jobfiles

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// An agent must not delete files that the launcher failed to store, even if it missed the error.
func TestFailedTransferIsNotConfirmed(t *testing.T) {
	for name, piece := range map[string]control.FilePiece{
		"damaged":    {Name: []byte("weights"), Data: []byte("x"), SHA256: "other"},
		"incomplete": {Name: []byte("weights"), Data: []byte("x")},
		"outside":    {Name: []byte("../weights"), Link: []byte("x")},
	} {
		folders := NewReceiver(Destination{Dir: t.TempDir()})
		_ = folders.Receive("h1", piece)
		if folders.Update("h1", control.AgentFolder{Host: "h1", Path: "/tmp/work", State: control.FolderSent}) {
			t.Errorf("%s: the transfer was confirmed", name)
		}
		folders.Await(t.Context(), 0)
		v := folders.CorrectVerdict(job.Verdict{Summary: "model saved to weights · 2 s"}, "h1", "here", "/home")
		if want := "model saved to h1:/tmp/work/weights · 2 s"; v.Summary != want || len(v.Folders) != 1 {
			t.Errorf("%s: the verdict has %q and %v, want %q and the folder", name, v.Summary, v.Folders, want)
		}
	}
}

func TestLastLineNamesTheHostOfAModelThatIsNotHere(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "shared", "2", "model.onnx"), "")
	for phrase, want := range map[string]string{
		"model saved to shared, version 2": "model saved to shared, version 2",
		"model saved to shared, version 3": "model saved to h1:" + dir + "/shared, version 3",
		"model saved to /scratch/weights":  "model saved to h1:/scratch/weights",
		"model saved to s3://models/line":  "model saved to s3://models/line",
	} {
		if got := new(Receiver).CorrectVerdict(job.Verdict{Summary: phrase}, "h1", "here", dir).Summary; got != want {
			t.Errorf("the last line is %q, want %q", got, want)
		}
	}
}

func TestAwaitEndsWhenTheTransferStallsOrTheAgentExits(t *testing.T) {
	for exits, want := range map[bool]time.Duration{false: 560 * time.Second, true: 500 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			last := ""
			r := NewReceiver(Destination{Dir: t.TempDir(), Note: func(line string) { last = line }})
			r.Update("h1", control.AgentFolder{Host: "h1", State: control.FolderHasFiles})
			go func() {
				for range 10 {
					<-time.After(50 * time.Second)
					_ = r.Receive("h1", control.FilePiece{Name: []byte("weights"), Data: make([]byte, 1e5)})
				}
				if exits {
					r.Abandon("h1")
				}
			}()
			began := time.Now()
			r.Await(t.Context(), time.Second)
			if took := time.Since(began); took != want || !strings.HasPrefix(last, "copying saved files from h1: 1") {
				t.Errorf("agent exits: %v: waited %v, want %v; last line: %q", exits, took, want, last)
			}
		})
	}
}

func TestAwaitLastsAsLongAsTheHostTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := NewReceiver(Destination{Dir: t.TempDir()}), time.Now()
		r.Update("h1", control.AgentFolder{Host: "h1", State: control.FolderHasFiles})
		r.Await(t.Context(), 5*time.Minute)
		if took := time.Since(began); took != 5*time.Minute {
			t.Errorf("waited %v, want 5m", took)
		}
	})
}
