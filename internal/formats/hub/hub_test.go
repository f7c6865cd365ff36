package hub

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// whole finds the model, and compares its files with the hub's.
func (h *testHub) whole(name, commit string) {
	h.t.Helper()
	dir, err := h.find(name)
	if err != nil || dir != h.cached("snapshots", commit) {
		h.t.Fatalf("%s: %q, %v; want the snapshot %s", name, dir, err, commit)
	}
	for name, want := range h.files {
		if filepath.Ext(name) == ".bin" || filepath.Ext(name) == ".md" {
			want = nil
		}
		if got, err := os.ReadFile(filepath.Join(dir, name)); !bytes.Equal(got, want) {
			h.t.Errorf("%s has %d bytes (%v), want %d", name, len(got), err, len(want))
		}
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v, want one line with %q and without secrets", err, want)
	}
}

func TestLayoutAndRevisions(t *testing.T) {
	h := newHub(t)
	h.whole("me/tiny", first)
	for _, name := range []string{configFile, weights.ModelFile} {
		if got, _ := os.Readlink(h.cached("snapshots", first, name)); got != filepath.Join("..", "..", "blobs", h.digest(name)) {
			t.Errorf("%s links to %q", name, got)
		}
	}
	if ref, _ := os.ReadFile(h.cached("refs", "main")); string(ref) != first || !exists(h.cached(".no_exist", first, "vocab.txt")) {
		t.Errorf("refs/main is %q, or an absent file isn't recorded", ref)
	}
	asked := h.count()
	h.main = second
	h.whole("me/tiny", first)
	h.whole("me/tiny@"+first, first)
	if h.count() != asked {
		t.Errorf("a cached model cost %q", h.requests[asked:])
	}
	h.whole("me/tiny@v2", second)
	if n := h.count("GET /store/"); n != 1 {
		t.Errorf("weights that two revisions share were fetched %d times", n)
	}
}

func TestRanksDownloadOnce(t *testing.T) {
	h := newHub(t)
	var ranks errgroup.Group
	for range 6 {
		ranks.Go(func() error {
			dir, err := Find(t.Context(), "me/tiny", Options{Getenv: h.getenv})
			if err == nil && !(exists(filepath.Join(dir, weights.ModelFile)) && exists(filepath.Join(dir, tokenizerFile))) {
				return fmt.Errorf("%s is not whole", dir)
			}
			return err
		})
	}
	must(t, ranks.Wait())
	if h.count("/revision/") != 1 || h.count("GET /store/") != 1 {
		t.Errorf("requests: %q", h.requests)
	}
}

func TestShardsAndAdapters(t *testing.T) {
	h := newHub(t)
	delete(h.files, weights.ModelFile)
	h.files[weights.IndexFile] = []byte(`{"weight_map":{"a":"a.safetensors","b":"b.safetensors"}}`)
	h.files["a.safetensors"] = safetensors(t, "a")
	_, err := h.find("me/tiny")
	wantError(t, err, "b.safetensors: the file is missing on the hub")
	h.files["b.safetensors"] = safetensors(t, "b")
	h.whole("me/tiny", first)

	h = newHub(t)
	h.files = map[string][]byte{adapterConfig: []byte("{}"), weights.AdapterFile: safetensors(t, "lora")}
	h.whole("me/tiny", first)
	asked := h.count()
	h.whole("me/tiny", first)
	if h.count() != asked {
		t.Errorf("cached adapters cost %q", h.requests[asked:])
	}
}

func TestTokenStaysWithTheHub(t *testing.T) {
	for _, inFile := range []bool{false, true} {
		h := newHub(t)
		if inFile {
			must(t, os.WriteFile(filepath.Join(h.env["HF_HOME"], "token"), []byte("hf_secret\n"), 0o600))
		} else {
			h.env["HF_TOKEN"] = "hf_secret"
		}
		h.whole("me/tiny", first)
		if h.count("/store/", "secret") != 0 || h.count("Bearer hf_secret") != h.count()-h.count("/store/") {
			t.Errorf("requests: %q", h.requests)
		}
	}
}

// TestResume has the store break off more answers than may fail in a row.
func TestResume(t *testing.T) {
	h := newHub(t)
	content := h.files[weights.ModelFile]
	h.fault = func(w http.ResponseWriter, r *http.Request) bool {
		if !inStore(r) {
			return false
		}
		from := 0
		if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &from); err == nil {
			w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", from, len(content)-1, len(content)))
		}
		w.Header().Set("Content-Length", fmt.Sprint(len(content)-from))
		w.Write(content[from:min(len(content), from+500)])
		return true
	}
	h.whole("me/tiny", first)
	if got, want := h.count("GET /store/"), (len(content)+499)/500; got != want {
		t.Errorf("%d requests, want %d", got, want)
	}
}

func TestWhatAKilledProcessLeft(t *testing.T) {
	for name, c := range map[string]struct {
		left     func(content []byte) []byte
		noRanges bool
		requests int
	}{
		"half":             {func(b []byte) []byte { return b[:2000] }, false, 1},
		"half, no ranges":  {func(b []byte) []byte { return b[:2000] }, true, 1},
		"all":              {func(b []byte) []byte { return b }, false, 0},
		"half and damaged": {func([]byte) []byte { return make([]byte, 2000) }, false, 2},
		"too much":         {func([]byte) []byte { return make([]byte, 9000) }, false, 1},
	} {
		h := newHub(t)
		h.fault = func(_ http.ResponseWriter, r *http.Request) bool {
			if c.noRanges {
				r.Header.Del("Range")
			}
			return false
		}
		must(t, os.MkdirAll(h.cached("blobs"), 0o700))
		left := c.left(h.files[weights.ModelFile])
		must(t, os.WriteFile(h.draft(weights.ModelFile), left, 0o600))
		h.whole("me/tiny", first)
		if h.count("GET /store/") != c.requests || (len(left) == 2000) != (h.count("GET /store/", "bytes=2000-") == 1) {
			t.Errorf("%s: %q", name, h.requests)
		}
	}
}

// TestHostsWithoutSharedLocks has two caches share a model's folder but not their locks, as two hosts do
// where flock is local. The second downloads the weights while the first is in the middle of doing so.
func TestHostsWithoutSharedLocks(t *testing.T) {
	h, other := newHub(t), t.TempDir()
	must(t, os.MkdirAll(h.cached("blobs"), 0o700))
	must(t, os.WriteFile(h.draft(weights.ModelFile), h.files[weights.ModelFile][:2000], 0o600))
	must(t, os.Symlink(h.cached(), filepath.Join(other, filepath.Base(h.cached()))))
	var begun atomic.Bool
	h.fault = func(_ http.ResponseWriter, r *http.Request) bool {
		if inStore(r) && !begun.Swap(true) {
			env := map[string]string{"HF_HUB_CACHE": other, "HF_ENDPOINT": h.hub.URL, "HF_HOME": other}
			if _, err := Find(t.Context(), "me/tiny", Options{Getenv: func(name string) string { return env[name] }}); err != nil {
				t.Error(err)
			}
		}
		return false
	}
	h.whole("me/tiny", first)
	if drafts, _ := filepath.Glob(h.cached("blobs", "*.incomplete")); len(drafts) > 0 || h.count("GET /store/") != 2 {
		t.Errorf("drafts %q are left after the requests %q", drafts, h.requests)
	}
}

func TestIncompleteCache(t *testing.T) {
	h := newHub(t)
	h.whole("me/tiny", first)
	must(t, os.Truncate(h.cached("blobs", h.digest(weights.ModelFile)), 999))
	h.env["HF_HUB_OFFLINE"] = "true"
	_, err := h.find("me/tiny")
	wantError(t, err, "truncated")
	h.env["HF_HUB_OFFLINE"] = "0"
	h.whole("me/tiny", first)

	// Python's from_pretrained leaves weights without a tokenizer. They are used if the hub is down.
	must(t, os.Remove(h.cached("snapshots", first, tokenizerFile)))
	var down atomic.Bool
	down.Store(true)
	h.main, h.fault = second, func(w http.ResponseWriter, _ *http.Request) bool { return down.Load() && refuse(w, 503, "") }
	if dir, err := h.find("me/tiny"); dir != h.cached("snapshots", first) || err != nil {
		t.Errorf("while the hub is down: %q, %v", dir, err)
	}
	down.Store(false)
	h.whole("me/tiny", first)
}

func TestFailures(t *testing.T) {
	type fault = func(*testHub, http.ResponseWriter, *http.Request) bool
	for want, f := range map[string]fault{
		"it is gated": func(_ *testHub, w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodHead && refuse(w, 403, "GatedRepo")
		},
		"no such directory, and the hub is unavailable": func(_ *testHub, w http.ResponseWriter, _ *http.Request) bool { return refuse(w, 502, "") },
		"EOF): try again": func(_ *testHub, _ http.ResponseWriter, r *http.Request) bool {
			if inStore(r) {
				panic(http.ErrAbortHandler)
			}
			return false
		},
		"did not return a valid hub response": func(_ *testHub, w http.ResponseWriter, _ *http.Request) bool {
			io.WriteString(w, "<html>Sign in</html>")
			return true
		},
		"returned no size or checksum": func(_ *testHub, w http.ResponseWriter, r *http.Request) bool {
			w.Header().Set("X-Linked-Etag", "../../elsewhere")
			return false
		},
		"doesn't match the hub's checksum": func(h *testHub, w http.ResponseWriter, r *http.Request) bool {
			if inStore(r) {
				w.Write(make([]byte, len(h.files[weights.ModelFile])))
			}
			return inStore(r)
		},
		"free some space, or set HF_HOME": func(_ *testHub, w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("X-Linked-Size", "500000000000000")
			return false
		},
	} {
		h := newHub(t)
		h.fault = func(w http.ResponseWriter, r *http.Request) bool { return f(h, w, r) }
		_, err := h.find("me/tiny")
		wantError(t, err, want)
		if exists(h.cached("refs", "main")) || sizeOf(h.draft(weights.ModelFile)) > 0 {
			t.Errorf("%s: the cache keeps the model", want)
		}
	}
}

func TestSilenceAndCancellation(t *testing.T) {
	for _, header := range []bool{false, true} {
		h := newHub(t)
		h.env["HF_HUB_DOWNLOAD_TIMEOUT"] = "0.01"
		h.fault = func(w http.ResponseWriter, r *http.Request) bool {
			if header {
				w.(http.Flusher).Flush()
			}
			<-r.Context().Done()
			return true
		}
		_, err := h.find("me/tiny")
		wantError(t, err, "no response for 10ms")
	}
	h := newHub(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	h.fault = func(_ http.ResponseWriter, r *http.Request) bool {
		cancel(errors.New("interrupted"))
		<-r.Context().Done()
		return true
	}
	_, err := Find(ctx, "me/tiny", Options{Getenv: h.getenv})
	wantError(t, err, "model me/tiny: interrupted")
}

func TestRefusalsBeforeWeights(t *testing.T) {
	h := newHub(t)
	o := Options{Getenv: h.getenv, Check: func(config []byte) error { return fmt.Errorf("unknown: %s", config) }}
	for name, want := range map[string]string{
		"": "no model specified", "hub.go": "is a file", "./models/mine": "no such directory", "a/b/c": "no such directory",
		"me/tiny@../x": "OWNER/NAME", "me--tiny": "OWNER/NAME", "me/tiny@": "OWNER/NAME",
		"models/mien": "no such directory, and 127.0.0.1", "me/tiny@v9": "no such revision", "me/tiny": `unknown: {"model_type"`,
	} {
		_, err := Find(t.Context(), name, o)
		wantError(t, err, want)
	}
	if dir, err := Find(t.Context(), ".", o); dir != "." {
		t.Errorf("a folder: %q, %v", dir, err)
	}
	delete(h.files, weights.ModelFile)
	_, err := h.find("me/tiny")
	wantError(t, err, "is a pickle")
	if h.count(".safetensors")+h.count(".bin") > 0 {
		t.Errorf("requests: %q", h.requests)
	}
	for variable, value := range map[string]string{"HF_HUB_OFFLINE": "1", "HF_ENDPOINT": "me:secret", "HF_TOKEN": "a secret", "HF_HUB_DOWNLOAD_TIMEOUT": "long"} {
		h := newHub(t)
		h.env[variable] = value
		_, err := Find(t.Context(), "me/tiny", Options{Getenv: h.getenv})
		wantError(t, err, variable)
		if h.count() > 0 {
			t.Errorf("%s: %q", variable, h.requests)
		}
	}
}

func TestProgressAndAStuckHolder(t *testing.T) {
	c := cache{root: t.TempDir(), model: model{id: "me/tiny"}}
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := transfer.NewProgress(&out, "me/tiny", "download")
		p.Begin(100e6)
		for range 5 {
			<-time.After(time.Second)
			p.Add(20e6)
		}
		p.End()
		unlock, err := c.lock(t.Context(), "x", p)
		must(t, err)
		defer unlock()
		_, err = c.lock(t.Context(), "x", p)
		wantError(t, err, "without progress")
		want := `me/tiny: downloading 100 MB
me/tiny: 60 MB of 100 MB, 20 MB/s, 2s left
me/tiny: downloaded in 5s
me/tiny: waiting for another process to download it
`
		if out.String() != want {
			t.Errorf("got\n%swant\n%s", &out, want)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add("me/tiny@refs/pr/1")
	f.Add("gpt2@../x")
	f.Fuzz(func(t *testing.T, name string) {
		m, ok := parse(name)
		if c := (cache{"root", m}); ok && !strings.HasPrefix(c.path("refs", m.revision), filepath.Join("root", c.folder(), "refs")+string(filepath.Separator)) {
			t.Errorf("%q leaves its folder", name)
		}
	})
}
