package hub

import (
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

const (
	first  = "1111111111111111111111111111111111111111"
	second = "2222222222222222222222222222222222222222"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func safetensors(t *testing.T, tensor string) []byte {
	x := make([]float32, 1000)
	for i := range x {
		x[i] = float32(i)
	}
	dir := t.TempDir()
	must(t, weights.Write(dir, []weights.Source{weights.From(checkpoint.Tensor{Name: tensor, Shape: []int{len(x)}, Data: kernels.Of(x)})}))
	content, err := os.ReadFile(filepath.Join(dir, weights.ModelFile))
	must(t, err)
	return content
}

// testHub has the model me/tiny. Like the real hub, it redirects to a store for large files.
type testHub struct {
	t          *testing.T
	hub, store *httptest.Server
	env        map[string]string
	files      map[string][]byte
	main       string
	// fault answers a request in the place of the hub or the store, if it returns true.
	fault func(w http.ResponseWriter, r *http.Request) bool

	mu       sync.Mutex
	requests []string // "GET /path bytes=1- Bearer x"
}

func newHub(t *testing.T) *testHub {
	h := &testHub{t: t, main: first, files: map[string][]byte{
		configFile: []byte(`{"model_type":"gpt2"}`), tokenizerFile: []byte(`{}`), weights.ModelFile: safetensors(t, "w"),
		"pytorch_model.bin": []byte("a pickle"), "README.md": []byte("words"),
	}}
	h.hub, h.store = httptest.NewServer(h), httptest.NewServer(h)
	t.Cleanup(h.hub.Close)
	t.Cleanup(h.store.Close)
	h.env = map[string]string{"HF_HOME": t.TempDir(), "HF_ENDPOINT": h.hub.URL + "/"}
	return h
}

func (h *testHub) getenv(name string) string { return h.env[name] }

// find is Find with short pauses between attempts.
func (h *testHub) find(name string) (string, error) {
	s, err := readSettings(h.getenv)
	must(h.t, err)
	s.pause = time.Microsecond
	m, _ := parse(name)
	return find(h.t.Context(), m, s, Options{})
}

func (h *testHub) cached(parts ...string) string {
	return filepath.Join(h.env["HF_HOME"], "hub", "models--me--tiny", filepath.Join(parts...))
}

func (h *testHub) draft(name string) string {
	return cache{filepath.Join(h.env["HF_HOME"], "hub"), model{id: "me/tiny"}}.tempPath(h.digest(name))
}

func (h *testHub) digest(name string) string {
	content := h.files[name]
	if path.Ext(name) == ".safetensors" {
		return fmt.Sprintf("%x", sha256.Sum256(content))
	}
	return fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(content), content)))
}

// count is the number of requests so far that have all these parts.
func (h *testHub) count(parts ...string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
next:
	for _, r := range h.requests {
		for _, part := range parts {
			if !strings.Contains(r, part) {
				continue next
			}
		}
		n++
	}
	return n
}

func refuse(w http.ResponseWriter, status int, code string) bool {
	w.Header().Set("X-Error-Code", code)
	w.WriteHeader(status)
	return true
}

func inStore(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/store/") }

func (h *testHub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	h.requests = append(h.requests, fmt.Sprint(r.Method, " ", r.URL.Path, " ", r.Header.Get("Range"), " ", r.Header.Get("Authorization")))
	h.mu.Unlock()
	if h.fault != nil && h.fault(w, r) {
		return
	}
	dir, name := path.Split(r.URL.Path)
	content, has := h.files[name]
	switch resolve := strings.HasPrefix(dir, "/me/tiny/resolve/"); {
	case dir == "/api/models/me/tiny/revision/":
		h.list(w, name)
	case resolve && !has:
		refuse(w, http.StatusNotFound, "EntryNotFound")
	case resolve && path.Ext(name) == ".safetensors":
		w.Header().Set("X-Linked-Etag", strconv.Quote(h.digest(name)))
		w.Header().Set("X-Linked-Size", strconv.Itoa(len(content)))
		http.Redirect(w, r, h.store.URL+"/store/"+name+"?signature=secret", http.StatusFound)
	case resolve:
		http.Redirect(w, r, "/api/resolve-cache/"+name, http.StatusTemporaryRedirect)
	case dir == "/api/resolve-cache/":
		w.Header().Set("Etag", "W/"+strconv.Quote(h.digest(name)))
		fallthrough
	case inStore(r):
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
	default:
		refuse(w, http.StatusUnauthorized, "")
	}
}

func (h *testHub) list(w http.ResponseWriter, revision string) {
	commit, ok := map[string]string{"main": h.main, "v2": second, first: first, second: second}[revision]
	if !ok {
		refuse(w, http.StatusNotFound, "RevisionNotFound")
		return
	}
	var files []map[string]string
	for name := range h.files {
		files = append(files, map[string]string{"rfilename": name})
	}
	json.NewEncoder(w).Encode(map[string]any{"sha": commit, "siblings": files})
}
