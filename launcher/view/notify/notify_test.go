package notify

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/view"
)

// hook starts a server that responds with the given statuses, and then with 200.
func hook(t *testing.T, statuses ...int) (url string, taken func() []message) {
	var mu sync.Mutex
	var all []message
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		status := http.StatusOK
		if len(statuses) > 0 {
			status, statuses = statuses[0], statuses[1:]
		}
		var m message
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s with %v: %v", r.Method, r.Header, err)
		}
		if status == http.StatusOK {
			all = append(all, m)
		}
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(status)
	}))
	t.Cleanup(s.Close)
	return s.URL + "/s3cret", func() []message {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(all)
	}
}

func lastBatch(detail string) view.Batch {
	return view.Batch{End: &job.Verdict{Job: "7f3a", Status: 1}, Events: []control.Event{
		{Job: "7f3a", Event: control.EventSaved},
		{Job: "7f3a", Event: control.EventRankLost, Detail: detail},
		{Job: "7f3a", Event: control.EventEnd, Status: new(1), Detail: "failed"},
	}}
}

func TestAWebhookGetsEachMessageOnce(t *testing.T) {
	url, taken := hook(t, 200, 503)
	n, b := New(url, nil, view.Run{Program: "train.go"}), lastBatch("<!channel> & co")
	if err := n.Show(t.Context(), b); err == nil || !strings.HasSuffix(err.Error(), "returned 503 Service Unavailable") {
		t.Fatal(err)
	}
	if err := n.Show(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	got := taken()
	if len(got) != 2 || got[0].Text != "gorun 7f3a (train.go): &lt;!channel&gt; &amp; co" || got[0].Detail != "<!channel> & co" ||
		got[0].Verdict != nil || got[1].Verdict == nil || got[1].Text != "gorun 7f3a (train.go): ended with status 1: failed" {
		t.Errorf("%+v", got)
	}
}

func TestARefusedMessageIsNotSentAgain(t *testing.T) {
	for _, status := range []int{302, 404} {
		url, taken := hook(t, status)
		n, b := New(url, nil, view.Run{}), lastBatch("lost")
		if err := n.Show(t.Context(), b); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%d: %v", status, err)
		}
		if err := n.Show(t.Context(), b); err != nil || len(taken()) != 1 || taken()[0].Verdict == nil {
			t.Errorf("%d: %v, %+v; want only the end", status, err, taken())
		}
	}
}

func TestAnErrorNamesOnlyTheHost(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer s.Close()
	err := New(s.URL+"/s3cret", nil, view.Run{}).Show(t.Context(), lastBatch(""))
	if err == nil || strings.Contains(err.Error(), "s3cret") || !strings.HasPrefix(err.Error(), s.Listener.Addr().String()) {
		t.Error(err)
	}
}

func TestManyLossesAreCounted(t *testing.T) {
	url, taken := hook(t)
	b := view.Batch{Events: slices.Repeat([]control.Event{{T: 1, Event: control.EventRankLost}}, 64)}
	b.Events = append(b.Events, control.Event{T: 2 + windowSeconds, Event: control.EventHostLost})
	if err := New(url, nil, view.Run{}).Show(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	if got := taken(); len(got) != maxMessages+1 || got[maxMessages].Skipped != 54 || !strings.HasSuffix(got[maxMessages].Text, "(and 54 earlier events)") {
		t.Errorf("%+v", got)
	}
}

func TestACommandGetsTextAsText(t *testing.T) {
	dir := t.TempDir()
	const detail = "$(touch x) `touch x`'; touch x; \"\x00"
	n := New(`cd "$DIR"; cat >>json; printf '%s|%s\n' "$GORUN_EVENT" "$GORUN_TEXT" >>text`, append(os.Environ(), "DIR="+dir), view.Run{Program: "p"})
	if err := n.Show(t.Context(), lastBatch(detail)); err != nil {
		t.Fatal(err)
	}
	files, _ := os.ReadDir(dir)
	text, _ := os.ReadFile(filepath.Join(dir, "text"))
	lines, _ := os.ReadFile(filepath.Join(dir, "json"))
	var first message
	err := json.NewDecoder(strings.NewReader(string(lines))).Decode(&first)
	if err != nil || first.Detail != detail || len(files) != 2 || !strings.HasPrefix(string(text), "rank-lost|gorun 7f3a (p): "+detail[:len(detail)-1]+"\nend|") {
		t.Errorf("%v: files %v, text %q, JSON %q", err, files, text, lines)
	}
}

func TestACommandThatHangsIsEndedWithItsChildren(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := (command{"mkfifo " + fifo, os.Environ()}).send(t.Context(), message{}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- command{"sleep 3600 >" + fifo + " & wait", os.Environ()}.send(ctx, message{}) }()
	child, err := os.Open(fifo) // blocks until the child has opened it
	if err != nil {
		t.Fatal(err)
	}
	defer child.Close()
	cancel()
	if _, err := io.ReadAll(child); err != nil || <-ended == nil {
		t.Errorf("%v, or the command has succeeded", err)
	}
}
