package registry

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	modelspec "github.com/modelpack/model-spec/specs-go/v1"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/signature"
)

// TestMain keeps the configuration of whoever runs the tests out of them.
func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "docker")
	if err != nil {
		log.Fatal(err)
	}
	os.Setenv("DOCKER_CONFIG", dir)
	status := m.Run()
	os.RemoveAll(dir)
	os.Exit(status)
}

// serve runs a registry, which others wrote, behind a handler that may meddle.
func serve(t *testing.T, meddle func(next http.Handler) http.Handler) (host string) {
	t.Helper()
	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	if meddle != nil {
		handler = meddle(handler)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://")
}

func repository(t *testing.T, reference string) *Repository {
	t.Helper()
	r, err := Open(reference, PlainLoopback)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// written is a bundle, of the name too that a folder often has.
func written(t *testing.T) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "7digits-1.5")
	_, err := bundle.Write(dir, bundle.Version{
		Model:      onnxtest.Elementwise("Identity", 1),
		Provenance: map[string]string{bundle.Revision: "7f76760"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func push(t *testing.T, dir string, to *Repository) (digest string) {
	t.Helper()
	digest, err := Push(t.Context(), dir, nil, to)
	if err != nil {
		t.Fatal(err)
	}
	return digest
}

func TestAnArtifactSaysWhereItComesFrom(t *testing.T) {
	dir := written(t)
	contents, err := bundle.Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	a, err := pack(dir, contents)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range a.texts {
		var m modelspec.Model
		if err := json.Unmarshal(text, &m); err == nil && m.Descriptor.Name != "" && m.Descriptor.Revision == "7f76760" {
			return
		}
	}
	t.Errorf("no revision in %s", a.texts)
}

func TestABundleGoesThereAndBack(t *testing.T) {
	var mu sync.Mutex
	sent := 0
	host := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == "PUT" && strings.Contains(r.URL.Path, "/blobs/") {
				mu.Lock()
				sent++
				mu.Unlock()
			}
			next.ServeHTTP(w, r)
		})
	})
	dir, keys := written(t), filepath.Join(t.TempDir(), "release")
	if err := signature.WriteKeys(keys); err != nil {
		t.Fatal(err)
	}
	private, err := signature.ReadPrivate(keys + ".key")
	if err != nil {
		t.Fatal(err)
	}
	trusted, err := signature.ReadPublic(keys + ".pub")
	if err != nil {
		t.Fatal(err)
	}
	repo := repository(t, host+"/models/digits:1")
	unsigned := push(t, dir, repo)
	there := filepath.Join(t.TempDir(), "there")
	if _, _, err := Pull(t.Context(), repo, there, false, trusted); !errors.Is(err, signature.ErrUntrusted) {
		t.Errorf("not signed: %v", err)
	}
	empty(t, filepath.Dir(there))
	if err := signature.Sign(dir, private); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	sent = 0
	mu.Unlock()
	signed := push(t, dir, repo)
	if sent != 2 || signed == unsigned {
		t.Errorf("sent %d blobs to add a signature, want it and the config; %s and %s", sent, unsigned, signed)
	}
	if again := push(t, dir, repo); again != signed {
		t.Errorf("the same bundle has the digest %s, before it had %s", again, signed)
	}
	for _, reference := range []string{host + "/models/digits:1", host + "/models/digits@" + signed} {
		to := filepath.Join(t.TempDir(), "models", "fetched")
		folder, digest, err := Pull(t.Context(), repository(t, reference), to+"/", false, trusted) // as shells write folders
		if err != nil || folder != to || digest != signed {
			t.Fatalf("%s, %s, %v", folder, digest, err)
		}
		var files [2]map[string]string
		for i, dir := range []string{dir, to} {
			if files[i], err = bundle.Contents(dir); err == nil {
				err = bundle.AddSignature(dir, files[i])
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if !maps.Equal(files[0], files[1]) {
			t.Errorf("%v, want %v", files[1], files[0])
		}
	}
	t.Chdir(t.TempDir())
	if folder, _, err := Pull(t.Context(), repo, "", false, trusted); err != nil || folder != "7digits-1.5" {
		t.Errorf("%s, %v: want it called like the model", folder, err)
	}
	if _, _, err := Pull(t.Context(), repo, "", false, trusted); err == nil || !strings.Contains(err.Error(), "7digits-1.5 exists: choose another directory with -o, or replace") {
		t.Errorf("to a folder that is there: %v", err)
	}
}

// empty is what a folder must be after a pull that failed.
func empty(t *testing.T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) > 0 {
		t.Errorf("%v, %v were left", entries, err)
	}
}

// TestPullsThatFail leave nothing.
func TestPullsThatFail(t *testing.T) {
	dir := written(t)
	contents, err := bundle.Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	model := "/blobs/sha256:" + contents["1/model.onnx"]
	var mu sync.Mutex
	var meddle func(w http.ResponseWriter, body []byte, stop context.CancelCauseFunc)
	var stop context.CancelCauseFunc
	host := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			if meddle == nil || r.Method != "GET" || !strings.HasSuffix(r.URL.Path, model) {
				next.ServeHTTP(w, r)
				return
			}
			answer := httptest.NewRecorder()
			next.ServeHTTP(answer, r)
			meddle(w, answer.Body.Bytes(), stop)
		})
	})
	repo := repository(t, host+"/digits:1")
	push(t, dir, repo)
	for want, with := range map[string]func(w http.ResponseWriter, body []byte, stop context.CancelCauseFunc){
		"1/model.onnx: mismatched digest": func(w http.ResponseWriter, body []byte, _ context.CancelCauseFunc) {
			body[0] ^= 1
			w.Write(body)
		},
		"1/model.onnx: unexpected EOF": func(w http.ResponseWriter, body []byte, _ context.CancelCauseFunc) {
			w.Header().Set("Content-Length", strconv.Itoa(len(body)))
			w.Write(body[:10])
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		},
		"told to stop": func(w http.ResponseWriter, body []byte, stop context.CancelCauseFunc) {
			w.Write(body[:10])
			stop(errors.New("told to stop"))
			panic(http.ErrAbortHandler)
		},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		mu.Lock()
		meddle, stop = with, cancel
		mu.Unlock()
		to := filepath.Join(t.TempDir(), "digits")
		if _, _, err := Pull(ctx, repo, to, false, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
		cancel(nil)
		empty(t, filepath.Dir(to))
	}
}

// TestATransferThatBreaksOff is begun anew.
func TestATransferThatBreaksOff(t *testing.T) {
	dir := written(t)
	contents, err := bundle.Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	var broken sync.Map // that a blob has broken off once
	host := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, again := broken.LoadOrStore(r.URL.Path, true)
			if r.Method != "GET" || again || !strings.HasSuffix(r.URL.Path, contents["1/model.onnx"]) {
				next.ServeHTTP(w, r)
				return
			}
			answer := httptest.NewRecorder()
			next.ServeHTTP(answer, r)
			w.Header().Set("Content-Length", strconv.Itoa(answer.Body.Len()))
			w.Write(answer.Body.Bytes()[:10])
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		})
	})
	repo := repository(t, host+"/digits:1")
	push(t, dir, repo)
	broken.Clear()
	to := filepath.Join(t.TempDir(), "digits")
	if _, _, err := Pull(t.Context(), repo, to, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, was := broken.Load("/v2/digits/blobs/sha256:" + contents["1/model.onnx"]); !was {
		t.Error("nothing broke off")
	}
	if got, err := bundle.Contents(to); err != nil || !maps.Equal(got, contents) {
		t.Errorf("%v, %v: want %v", got, err, contents)
	}
}

// TestWhatIsNoBundle puts things into a registry that only look like one.
func TestWhatIsNoBundle(t *testing.T) {
	host := serve(t, nil)
	dir := written(t)
	contents, err := bundle.Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	layer := func(m *ocispec.Manifest, name string) *ocispec.Descriptor {
		for i := range m.Layers {
			if m.Layers[i].Annotations[modelspec.AnnotationFilepath] == name {
				return &m.Layers[i]
			}
		}
		t.Fatalf("no layer is called %s", name)
		return nil
	}
	rename := func(m *ocispec.Manifest, name, to string) {
		layer(m, name).Annotations = map[string]string{modelspec.AnnotationFilepath: to}
	}
	for want, change := range map[string]func(m *ocispec.Manifest){
		`it is an artifact of type "application/x": want`: func(m *ocispec.Manifest) { m.ArtifactType = "application/x" },
		`the file name "../README.md" points outside`:     func(m *ocispec.Manifest) { rename(m, "README.md", "../README.md") },
		`the file name "/README.md" points outside`:       func(m *ocispec.Manifest) { rename(m, "README.md", "/README.md") },
		`the file name "1/../x" points outside`:           func(m *ocispec.Manifest) { rename(m, "README.md", "1/../x") },
		`the file name "" points outside`:                 func(m *ocispec.Manifest) { layer(m, "README.md").Annotations = nil },
		`"1/MLmodel" appears twice`:                       func(m *ocispec.Manifest) { rename(m, "README.md", "1/MLmodel") },
		"README.md is missing: the bundle is damaged":     func(m *ocispec.Manifest) { rename(m, "README.md", ".new-x") },
		"it has 15 files, but the bundle lists 14": func(m *ocispec.Manifest) {
			m.Layers = append(m.Layers, m.Layers[0])
			m.Layers[14].Annotations = map[string]string{modelspec.AnnotationFilepath: ".new-x"}
		},
		`.tar+gzip": want raw files`:                             func(m *ocispec.Manifest) { layer(m, "README.md").MediaType = modelspec.MediaTypeModelDocGzip },
		"1/x is not listed in SHA256SUMS: the bundle is damaged": func(m *ocispec.Manifest) { rename(m, "README.md", "1/x") },
	} {
		a, err := pack(dir, contents)
		if err != nil {
			t.Fatal(err)
		}
		m := ocispec.Manifest{Versioned: specs.Versioned{SchemaVersion: 2}}
		decode(t, a.texts[a.root.Digest], &m)
		change(&m)
		if a.root, err = a.add(ocispec.MediaTypeImageManifest, m); err != nil {
			t.Fatal(err)
		}
		repo := repository(t, host+"/digits:1")
		if _, err := repo.upload(t.Context(), a, "1"); err != nil {
			t.Fatal(err)
		}
		to := filepath.Join(t.TempDir(), "digits")
		if _, _, err := Pull(t.Context(), repo, to, false, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
		empty(t, filepath.Dir(to))
	}
}

func TestWhoMayPush(t *testing.T) {
	host := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if name, password, _ := r.BasicAuth(); name != "me" || password != "secret" {
				w.Header().Set("WWW-Authenticate", `Basic realm="here"`)
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	dir := written(t)
	repo := repository(t, host+"/digits:1")
	if _, err := Push(t.Context(), dir, nil, repo); err == nil || !strings.Contains(err.Error(), "docker login "+host+", or ask for access") {
		t.Errorf("without credentials: %v", err)
	}
	docker := t.TempDir()
	t.Setenv("DOCKER_CONFIG", docker)
	config := `{"auths": {"` + host + `": {"auth": "bWU6c2VjcmV0"}}}` // me:secret
	if err := os.WriteFile(filepath.Join(docker, "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	push(t, dir, repository(t, host+"/digits:1"))
	if _, _, err := Pull(t.Context(), repository(t, host+"/other:1"), filepath.Join(t.TempDir(), "x"), false, nil); err == nil || !strings.Contains(err.Error(), host+"/other:1: not found") {
		t.Errorf("what isn't there: %v", err)
	}
	if _, err := Push(t.Context(), dir, nil, repository(t, host+"/digits@sha256:"+strings.Repeat("0", 64))); err == nil || !strings.Contains(err.Error(), "pushing needs a tag") {
		t.Errorf("to a digest: %v", err)
	}
}

func TestReferences(t *testing.T) {
	for reference, plain := range map[string]bool{
		"localhost/digits:1": true, "127.0.0.1:5000/digits:1": true, "[::1]:5000/digits:1": true,
		"ghcr.io/me/digits:1": false, "10.0.0.1:5000/digits:1": false, "localhost.example.com/digits:1": false,
	} {
		r, err := Open(reference, PlainLoopback)
		if err != nil || r.remote.PlainHTTP != plain {
			t.Errorf("%s: %+v, %v: want plain HTTP %t", reference, r, err, plain)
		}
		if r, err := Open(reference, PlainAlways); err != nil || !r.remote.PlainHTTP {
			t.Errorf("%s: %+v, %v: want plain HTTP", reference, r, err)
		}
		if r, err := Open(reference, PlainNever); err != nil || r.remote.PlainHTTP {
			t.Errorf("%s: %+v, %v: want TLS", reference, r, err)
		}
	}
	for _, reference := range []string{"", "digits", "ghcr.io/me/digits", "ghcr.io/Me/digits:1", "ghcr.io/me/digits:a b"} {
		if _, err := Open(reference, PlainLoopback); err == nil || !strings.Contains(err.Error(), "want HOST/NAME:TAG") {
			t.Errorf("%q: %v", reference, err)
		}
	}
}

func decode(t *testing.T, text []byte, to any) {
	t.Helper()
	if err := json.Unmarshal(text, to); err != nil {
		t.Fatal(err)
	}
}
