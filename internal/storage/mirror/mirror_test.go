package mirror

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

const root = "s3://" + storetest.Bucket

// stocked is a host, and a store that holds each name as its own text.
func stocked(t *testing.T, names ...string) (Host, *storetest.Server, func(name, text string)) {
	server := storetest.New()
	t.Cleanup(server.Close)
	b, err := store.Open(root, server.Lookup)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	put := func(name, text string) {
		if err := b.Put(t.Context(), name, Body([]byte(text))); err != nil {
			t.Error(err)
		}
	}
	for _, name := range names {
		put(name, name)
	}
	dir := t.TempDir()
	return Host{Lookup: server.Lookup, Cache: func() (string, error) { return dir, nil }}, server, put
}

// contents is the texts of the files at or below what an address names.
func contents(t *testing.T, h Host, address string) string {
	local, err := h.Local(t.Context(), address)
	var all []string
	if err == nil {
		err = filepath.WalkDir(local, func(path string, e fs.DirEntry, err error) error {
			if err == nil && !e.IsDir() {
				var text []byte
				text, err = os.ReadFile(path)
				all = append(all, string(text))
			}
			return err
		})
	}
	if err != nil {
		t.Errorf("%s: %v", address, err)
	}
	return strings.Join(all, " ")
}

func isDownload(r *http.Request) bool { return r.Method == http.MethodGet && r.URL.RawQuery == "" }

func TestAnAddressNamesAFileOrAFolder(t *testing.T) {
	h, _, _ := stocked(t, "set/cat/1", "set/dog/2", "set/train-0", "set/train-1", "settle")
	for address, want := range map[string]string{
		"/set/cat/1": "set/cat/1", "/set/cat": "set/cat/1", "/set/dog/": "set/dog/2", "/set/train-*": "set/train-0 set/train-1",
		"/set": "set/cat/1 set/dog/2 set/train-0 set/train-1", "": "set/cat/1 set/dog/2 set/train-0 set/train-1 settle",
	} {
		if got := contents(t, h, root+address); got != want {
			t.Errorf("%s has %q, want %q", address, got, want)
		}
	}
	if _, err := h.Local(t.Context(), root+"/se"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a part of a name: %v", err)
	}
	if _, err := h.Local(t.Context(), "hdfs://set/cat"); err == nil || !strings.Contains(err.Error(), "hdfs://") {
		t.Errorf("an unknown scheme: %v", err)
	}
}

func TestAHostFetchesAVersionOnce(t *testing.T) {
	h, server, put := stocked(t, "a.csv")
	var downloads atomic.Int32
	server.Disturb(func(_ int, r *http.Request) storetest.Fault {
		if isDownload(r) {
			downloads.Add(1)
		}
		return storetest.None
	})
	var ranks sync.WaitGroup
	for range 8 {
		ranks.Go(func() { contents(t, h, root+"/a.csv") })
	}
	ranks.Wait()
	old, _ := h.Local(t.Context(), root+"/a.csv")
	if n := downloads.Load(); n != 1 {
		t.Errorf("8 ranks made %d downloads, want 1", n)
	}
	put("a.csv", "newer")
	if got := contents(t, h, root+"/a.csv"); got != "newer" {
		t.Errorf("after a change it has %q", got)
	}
	if text, err := os.ReadFile(old); string(text) != "a.csv" {
		t.Errorf("the copy that a job reads has %q, %v", text, err)
	}
}

func TestWhatChangesMeanwhileIsFetchedAgain(t *testing.T) {
	h, _, put := stocked(t, "set/a")
	cache, change := h.Cache, sync.OnceFunc(func() { put("set/b", "late") })
	h.Cache = func() (string, error) { // between the list and the downloads
		change()
		return cache()
	}
	if got := contents(t, h, root+"/set"); got != "set/a late" {
		t.Errorf("it has %q", got)
	}
}

func TestNoObjectLeavesItsFolder(t *testing.T) {
	for _, name := range []string{"../x", "a/../../x", "/x", "a//b"} {
		if _, err := files([]store.Object{{Name: name, Bytes: 1}}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
	got, err := files([]store.Object{{Name: "a"}, {Name: "a/"}, {Name: "a/b"}})
	if err != nil || len(got) != 1 || got[0].Name != "a/b" {
		t.Errorf("with objects that stand for folders: %v, %v", got, err)
	}
}

func TestALargeFetchIsTold(t *testing.T) {
	h, _, put := stocked(t)
	put("large", strings.Repeat("x", transfer.NotableBytes))
	var said strings.Builder
	h.Progress = &said
	if _, err := h.Local(t.Context(), root+"/large"); err != nil || !strings.HasPrefix(said.String(), root+"/large: fetching 10 MB\n") || !strings.Contains(said.String(), "fetched in") {
		t.Errorf("%q, %v", said.String(), err)
	}
}
