package launcher

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

func TestMetricsReachTheStoreWhileTheJobRuns(t *testing.T) {
	server := storetest.New()
	defer server.Close()
	l := &launch{Options: Options{Metrics: "s3://" + storetest.Bucket + "/m.jsonl"}}
	for _, name := range store.Variables("s3://") {
		if value, ok := server.Lookup(name); ok {
			l.Environ = append(l.Environ, name+"="+value)
		}
	}
	if err := l.stage(t.Context()); err != nil {
		t.Fatal(err)
	}
	puts := make(chan struct{}, 100)
	server.Disturb(func(_ int, r *http.Request) storetest.Fault {
		if r.Method == http.MethodPut {
			puts <- struct{}{}
		}
		return storetest.None
	})
	l.uploads.follow(time.Millisecond, func(line string) { t.Error(line) })
	if err := os.WriteFile(l.Metrics, []byte("1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	<-puts
	if failed := l.uploads.end(); failed != nil {
		t.Fatal(failed)
	}
	if text, err := mirror.Read(t.Context(), l.uploads.all[0].bucket, "m.jsonl"); strings.TrimSpace(string(text)) != "1" {
		t.Errorf("the store has %q, %v", text, err)
	}
	if _, err := os.Stat(l.Metrics); err == nil {
		t.Errorf("%s is left", l.Metrics)
	}
}

func TestALargeFileIsSentLessOften(t *testing.T) {
	s := sent{at: time.Unix(0, 0)}
	if now := s.at.Add(uploadEvery); !s.due(10*uploadRate, now) || s.due(100*uploadRate, now) {
		t.Error("after 30 s, want 10 MiB to be due, and 100 MiB not")
	}
}
