package loader_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
)

// TestRequestsAreSharedOutAsAFileSays has the second version wait for its turn, and lose it.
func TestRequestsAreSharedOutAsAFileSays(t *testing.T) {
	dir, file := filepath.Join(t.TempDir(), "m"), filepath.Join(t.TempDir(), "split")
	for n := range byte(2) {
		if _, err := bundle.Write(dir, multiplied(n+1)); err != nil {
			t.Fatal(err)
		}
	}
	says := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	models := new(repository.Repository)
	said := make(chan string, 10)
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 64, Say: func(line string) { said <- line }}
	if err := l.Add(dir); err != nil {
		t.Fatal(err)
	}
	<-said
	<-said
	says("m=1:-1\n")
	if err := l.Split(file); err == nil || !strings.Contains(err.Error(), "version 1 has the weight -1") {
		t.Errorf("a weight below 0: %v", err)
	}
	says("m=1:1\n")
	if err := l.Split(file); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	again := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { l.Watch(ctx, time.Hour, again) })
	for _, c := range []struct {
		text, line string
		answer     float32
	}{
		{"# now\nm=2:1\n", "applied the traffic split in " + file, 4},
		{"m=2:1,\n", `cannot apply the traffic split in ` + file + `: "m=2:1,": want MODEL=VERSION:WEIGHT`, 4},
		{"m=1:9,2:0\n", "applied the traffic split in", 2},
		{"", "applied the traffic split in", 4},
	} {
		says(c.text)
		again <- struct{}{}
		if line := <-said; !strings.Contains(line, c.line) {
			t.Errorf("%q: said %q, want %q", c.text, line, c.line)
		}
		if got, err := ask(t.Context(), models); err != nil || got != c.answer {
			t.Errorf("%q: %v, %v; want %v", c.text, got, err, c.answer)
		}
	}
	stop()
	watching.Wait()
	models.Close()
}

// TestAShareWaitsForItsVersion has a server start whose file of shares names a version that was
// rolled back, and a model of another server. When the version is there it gets its share.
func TestAShareWaitsForItsVersion(t *testing.T) {
	dir, file := filepath.Join(t.TempDir(), "m"), filepath.Join(t.TempDir(), "split")
	if _, err := bundle.Write(dir, multiplied(1)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte("other=1:1\nm=2:1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	models := new(repository.Repository)
	defer models.Close()
	said := make(chan string, 10)
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 64, Say: func(line string) { said <- line }}
	if err := l.Add(dir); err != nil {
		t.Fatal(err)
	}
	<-said
	if err := l.Split(file); err != nil {
		t.Fatal(err)
	}
	if line := <-said; !strings.Contains(line, "unknown model other") || !strings.Contains(line, "m, version 2, is in the traffic split but not loaded") {
		t.Errorf("said %q", line)
	}
	ctx, stop := context.WithCancel(t.Context())
	again := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { l.Watch(ctx, time.Hour, again) })
	expect := func(want float32) {
		t.Helper()
		again <- struct{}{}
		again <- struct{}{} // is heard only after the one before has been done
		if got, err := ask(t.Context(), models); err != nil || got != want {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
	}
	expect(2) // by the only version
	for n := range byte(2) {
		if _, err := bundle.Write(dir, multiplied(n+2)); err != nil {
			t.Fatal(err)
		}
	}
	expect(4) // not by the newest
	if err := bundle.Drop(dir, 2); err != nil {
		t.Fatal(err)
	}
	expect(6)
	stop()
	watching.Wait()
	if err := l.Share("m=1:1,7:1"); err != nil {
		t.Error(err)
	}
	if err := l.Share("x=1:1"); err == nil {
		t.Error("requests of a model that no bundle has are shared out")
	}
}

// A model that follows a tag is in the same repository, and its canary decides its shares.
func TestAFileOfSharesLeavesTheModelsOfOthersAlone(t *testing.T) {
	dir, file := filepath.Join(t.TempDir(), "m"), filepath.Join(t.TempDir(), "split")
	models := new(repository.Repository)
	defer models.Close()
	other := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 64, Say: func(string) {}}
	_, first := bundle.Write(dir, multiplied(1))
	_, second := bundle.Write(dir, multiplied(2))
	if err := errors.Join(first, second, other.Add(dir), other.Share("m=1:1"), os.WriteFile(file, []byte("m=2:1\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if err := (&loader.Loader{Models: models, Say: func(string) {}}).Split(file); err != nil {
		t.Fatal(err)
	}
	if got, err := ask(t.Context(), models); err != nil || got != 2 {
		t.Errorf("%v, %v; want 2, by version 1", got, err)
	}
}
