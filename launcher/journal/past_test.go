package journal

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestPastIsBounded(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	many := make([]control.Event, pastEvents+10)
	for i := range many {
		many[i] = control.Event{Job: "first", Event: control.EventSaved, Step: i}
	}
	if err := KeepPast(dir, many); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "first.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(text), "\n"); n != pastEvents {
		t.Errorf("%d events are kept, want %d", n, pastEvents)
	}
	if lines := strings.SplitN(string(text), "\n", 3); !strings.Contains(lines[0], `"step":0,`) || !strings.Contains(lines[1], `"step":11,`) {
		t.Errorf("kept %q and %q first, want steps 0 and 11", lines[0], lines[1])
	}
	old := time.Unix(1000, 0) // make sure that it is the oldest file
	if err := os.Chtimes(filepath.Join(dir, "first.jsonl"), old, old); err != nil {
		t.Fatal(err)
	}
	for i := range pastJobs {
		if err := KeepPast(dir, []control.Event{{Job: fmt.Sprintf("j%03d", i), Event: control.EventEnd}}); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(PastFiles(dir)); n != pastJobs {
		t.Errorf("%d jobs are kept, want %d", n, pastJobs)
	}
	if _, err := PastJob(dir, "first"); err == nil {
		t.Error("the oldest job is kept, want the newest")
	}
	if _, err := PastJob(dir, "j0"); err == nil || !strings.Contains(err.Error(), "matches 100 finished jobs") {
		t.Errorf("a name that many begin with: %v", err)
	}
	if file, err := PastJob(dir, "j042"); err != nil || filepath.Base(file) != "j042.jsonl" {
		t.Errorf("j042 is in %q, %v", file, err)
	}
}
