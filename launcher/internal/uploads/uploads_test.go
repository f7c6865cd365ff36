package uploads

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

func TestMetricsReachTheStoreWhileTheJobRuns(t *testing.T) {
	server := storetest.New()
	defer server.Close()
	var set Set
	metrics, err := set.AddFile(t.Context(), "--metrics", "s3://"+storetest.Bucket+"/m.jsonl", false, server.Lookup)
	if err != nil {
		t.Fatal(err)
	}
	puts := make(chan struct{}, 100)
	server.Disturb(func(_ int, r *http.Request) storetest.Fault {
		if r.Method == http.MethodPut {
			puts <- struct{}{}
		}
		return storetest.None
	})
	set.Follow(time.Millisecond, func(line string) { t.Error(line) })
	if err := os.WriteFile(metrics, []byte("1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	<-puts
	if failed := set.End(); failed != nil {
		t.Fatal(failed)
	}
	if text, err := mirror.Read(t.Context(), set.all[0].bucket, "m.jsonl"); strings.TrimSpace(string(text)) != "1" {
		t.Errorf("the store has %q, %v", text, err)
	}
	if _, err := os.Stat(metrics); err == nil {
		t.Errorf("%s is left", metrics)
	}
}

func TestALargeFileIsSentLessOften(t *testing.T) {
	s := sent{at: time.Unix(0, 0)}
	if now := s.at.Add(Interval); !s.due(10*uploadRate, now) || s.due(100*uploadRate, now) {
		t.Error("after 30 s, want 10 MiB to be due, and 100 MiB not")
	}
}
