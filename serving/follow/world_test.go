package follow

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/binary"
	"io"
	"log"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	oci "github.com/google/go-containerregistry/pkg/registry"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/evaluate"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/promotion"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/signature"
)

// world is a registry with the model m, and somebody who releases versions of it.
type world struct {
	*testing.T
	host, dir, state string
	key              *ecdsa.PrivateKey // nil for none
	trusted          signature.Keys
	pushed           map[string]string // folders by tag
	away             atomic.Bool
	blobs            atomic.Int32 // that were fetched
	manifests        atomic.Int32 // likewise
}

func newWorld(t *testing.T, signed bool) *world {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	w := &world{T: t, dir: filepath.Join(t.TempDir(), "m"), state: t.TempDir(), pushed: make(map[string]string)}
	handler := oci.New(oci.Logger(log.New(io.Discard, "", 0)), oci.WithReferrersSupport(true))
	s := httptest.NewServer(http.HandlerFunc(func(to http.ResponseWriter, r *http.Request) {
		if w.away.Load() {
			panic(http.ErrAbortHandler)
		}
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/") {
			w.blobs.Add(1)
		}
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/manifests/") {
			w.manifests.Add(1)
		}
		handler.ServeHTTP(to, r)
	}))
	t.Cleanup(s.Close)
	w.host = strings.TrimPrefix(s.URL, "http://")
	if signed {
		w.sign()
	}
	return w
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) sign() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	w.check(err)
	w.key, w.trusted = key, signature.Keys{&key.PublicKey}
}

func (w *world) tag(name string) *registry.Repository {
	r, err := registry.Open(w.host+"/m:"+name, registry.PlainLoopback)
	w.check(err)
	return r
}

// push releases a version that is one operator, and returns its tag.
func (w *world) push(op, input string) (tag string) {
	m := onnxtest.Elementwise(op, 1)
	m.Inputs[0].Name, m.Nodes[0].In[0] = input, input
	_, err := bundle.Write(w.dir, bundle.Version{Model: m})
	w.check(err)
	tag = strconv.Itoa(len(w.pushed) + 1)
	w.pushed[tag] = filepath.Join(w.TempDir(), "m")
	w.check(os.CopyFS(w.pushed[tag], os.DirFS(w.dir)))
	if w.key != nil {
		w.check(signature.Sign(w.pushed[tag], w.key))
	}
	_, err = registry.Push(w.Context(), w.pushed[tag], nil, w.tag(tag))
	w.check(err)
	return tag
}

// move moves the alias by hand.
func (w *world) move(tag string) {
	_, err := registry.Push(w.Context(), w.pushed[tag], nil, w.tag("champion"))
	w.check(err)
}

// promote moves the alias through a wide gate, or back if there is a reason.
func (w *world) promote(tag, reason string) {
	w.Helper()
	q := promotion.Request{Version: w.tag(tag), Alias: "champion", Who: "ada", Reason: reason, Key: w.key, Trusted: w.trusted, Gate: promotion.Gate{Margin: -100}}
	if reason == "" {
		rows := filepath.Join(w.TempDir(), "rows.csv")
		w.check(os.WriteFile(rows, []byte("x,y\n1.5,1.5\n2.5,2.5\n"), 0o600))
		q.Test = &evaluate.Set{Test: rows, Columns: []string{"x"}, LabelColumn: "y"}
	}
	_, err := promotion.Promote(w.Context(), q)
	w.check(err)
}

// said is the kind of a line that is no event.
const said = "said"

// server is a follower, and a client that asks all the while.
type server struct {
	*Follower
	t      *testing.T
	events chan Event
	end    func()
}

func (w *world) follower(r canary.Rules) *server {
	s := &server{t: w.T, events: make(chan Event, 100)}
	l := &loader.Loader{
		Models: new(repository.Repository), Open: engine.Open, Workers: 1, Rows: 8, Waiting: 8, Trusted: w.trusted,
		Say: func(line string) { s.events <- Event{Kind: said, Text: line} },
	}
	s.Follower = &Follower{Tag: w.tag("champion"), Loader: l, Rules: r, State: w.state, Tell: func(e Event) { s.events <- e }}
	return s
}

func (w *world) serve(r canary.Rules) *server {
	w.Helper()
	s := w.follower(r)
	w.check(s.Start(w.Context()))
	ctx, stop := context.WithCancel(w.Context())
	var client sync.WaitGroup
	client.Go(func() {
		for tick := time.Tick(time.Millisecond); ctx.Err() == nil && !w.Failed(); <-tick {
			for range 10 {
				s.ask()
			}
		}
	})
	s.end = sync.OnceFunc(func() {
		stop()
		client.Wait()
		s.Close()
		s.Loader.Models.Close()
	})
	w.Cleanup(s.end)
	return s
}

// ask is the answer to -4, which must be a number.
func (s *server) ask() float32 {
	x := numeric.Encode[float32](-4)
	_, out, err := s.Loader.Models.Run(context.Background(), "m", "", []serving.Tensor{{Name: "x", Type: serving.FP32, Shape: []int{1, 1}, Data: x}})
	if err != nil {
		s.t.Errorf("a request failed: %v", err)
		return 0
	}
	y := math.Float32frombits(binary.LittleEndian.Uint32(out[0].Data))
	if math.IsNaN(float64(y)) {
		s.t.Error("a request was answered with NaN")
	}
	return y
}

func (s *server) poll() { s.Follower.poll(s.t.Context()) }

// expect waits for the next event.
func (s *server) expect(kind string, words ...string) (e Event) {
	s.t.Helper()
	select {
	case e = <-s.events:
	case <-time.After(time.Minute):
	}
	if e.Kind != kind || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(e.Text, word) }) {
		s.t.Fatalf("%s: %q, want %s: %q", e.Kind, e.Text, kind, words)
	}
	return e
}

// settled checks that one version is all that is served, and that nothing more was said.
func (s *server) settled(version int) {
	s.t.Helper()
	s.endTrial()
	status, loaded := s.Status(), s.Loader.Models.Versions("m")
	if status.Served.Version != version || status.Candidate != nil || !slices.Equal(loaded, []string{strconv.Itoa(version)}) {
		s.t.Errorf("%+v of the versions %v, want %d alone", status.Served, loaded, version)
	}
	if len(s.events) > 0 {
		s.t.Errorf("also said: %q", (<-s.events).Text)
	}
}
