package notify

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestNoticesReachEveryTargetInOrder(t *testing.T) {
	var asked atomic.Int32
	posted := make(chan Notice, 2)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		var n Notice
		body, _ := io.ReadAll(r.Body)
		if err := json.Unmarshal(body, &n); err != nil {
			t.Error(err)
		}
		posted <- n
	}))
	defer s.Close()
	file := filepath.Join(t.TempDir(), "told")
	q := NewQueue([]string{s.URL, `echo "$GORUN_EVENT $GORUN_TEXT" >>"$FILE"`}, []string{"FILE=" + file}, func(line string) { t.Error(line) })
	q.pause = time.Millisecond
	q.Tell(Notice{Event: "drift", Model: "m", Version: 2, Text: "<a> $(moved)"})
	q.Tell(Notice{Event: "rollback", Text: "back"})
	q.Close(time.Minute)
	q.Tell(Notice{Event: "late"})
	if len(posted) != 2 {
		t.Fatalf("%d notices were posted, want 2", len(posted))
	}
	if a, b := <-posted, <-posted; a.Text != "&lt;a&gt; $(moved)" || a.Version != 2 || a.Time.IsZero() || b.Event != "rollback" {
		t.Errorf("posted %+v, then %+v", a, b)
	}
	if got, _ := os.ReadFile(file); string(got) != "drift <a> $(moved)\nrollback back\n" {
		t.Errorf("the command wrote %q", got)
	}
}

func TestACommandThatHangsHoldsNobodyUp(t *testing.T) {
	said := make(chan string, 2*maxPending)
	q := NewQueue([]string{"sleep 3600"}, os.Environ(), func(line string) { said <- line })
	for range maxPending + 2 {
		q.Tell(Notice{Event: "drift"})
	}
	q.Close(0)
	if first := <-said; !strings.Contains(first, "was dropped") || len(said) != maxPending+1 {
		t.Errorf("said %q and %d lines more, want a line for each of %d notices", first, len(said), maxPending+2)
	}
}
