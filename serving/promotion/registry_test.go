package promotion

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ociregistry "github.com/google/go-containerregistry/pkg/registry"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/evaluate"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/registry"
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

// site is a registry with versions 1 to 3 of a model, which multiply by their number. 3 is right.
type site struct {
	*testing.T
	server  *httptest.Server
	before  atomic.Pointer[func(*http.Request)] // sees each request before the registry does
	alias   *registry.Repository
	key     *ecdsa.PrivateKey
	keys    signature.Keys
	dir     string
	digests map[int]string
}

// eachRegistry runs a test with the referrers API, and without.
func eachRegistry(t *testing.T, test func(s *site, referrers bool)) {
	t.Parallel()
	for _, referrers := range []bool{true, false} {
		t.Run("referrers="+strconv.FormatBool(referrers), func(t *testing.T) {
			t.Parallel()
			test(newSite(t, referrers), referrers)
		})
	}
}

func newSite(t *testing.T, referrers bool) *site {
	s := &site{T: t, dir: t.TempDir(), digests: make(map[int]string)}
	handler := ociregistry.New(ociregistry.Logger(log.New(io.Discard, "", 0)), ociregistry.WithReferrersSupport(referrers))
	s.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before := s.before.Load(); before != nil {
			(*before)(r)
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(s.server.Close)
	s.alias, s.key = s.open("champion"), s.newKey()
	s.keys = signature.Keys{&s.key.PublicKey}
	s.must(os.WriteFile(filepath.Join(s.dir, "test.csv"), []byte("x,y\n1,3\n"), 0o644))
	for range 3 {
		s.push(true)
	}
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// fails wants an error of one line that has the text.
func (s *site) fails(err error, text string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "\n") {
		s.Fatalf("got %v, want one line with %q", err, text)
	}
}

func (s *site) newKey() *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.must(err)
	return key
}

// open is a client of its own, as another process has.
func (s *site) open(tag string) *registry.Repository {
	r, err := registry.Open(strings.TrimPrefix(s.server.URL, "http://")+"/times:"+tag, registry.PlainLoopback)
	s.must(err)
	return r
}

// push adds the next version.
func (s *site) push(signed bool) { s.pushPrepared(signed, nil) }

func (s *site) pushPrepared(signed bool, p *bundle.Preprocessing) {
	dir := filepath.Join(s.dir, "times")
	by := onnx.Tensor{Name: "by", Type: onnx.Int8, Shape: []int{1}, Data: []byte{byte(len(s.digests) + 1)}}
	version, err := bundle.Write(dir, bundle.Version{Preprocessing: p, Model: onnxtest.Elementwise("Mul", 1, by)})
	s.must(err)
	if signed {
		s.must(signature.Sign(dir, s.key))
	}
	s.digests[version], err = registry.Push(s.Context(), dir, nil, s.alias.At(strconv.Itoa(version)))
	s.must(err)
}

func (s *site) request(version int) Request {
	test := &evaluate.Set{Test: filepath.Join(s.dir, "test.csv"), Columns: []string{"x"}, LabelColumn: "y"}
	return Request{Version: s.open(strconv.Itoa(version)), Alias: "champion", Who: "ann", Test: test, Key: s.key}
}

func (s *site) promote(version int) *Outcome {
	s.Helper()
	o, err := Promote(s.Context(), s.request(version))
	s.must(err)
	return o
}

// stands wants the alias to stand for a version, by a record of that number.
func (s *site) stands(version, number int, seen Mark) Mark {
	s.Helper()
	got, err := Current(s.Context(), s.alias, s.keys, seen)
	s.must(err)
	if got.Digest != s.digests[version] || got.Version != version || got.Record.Number != number || got.Seen.Number != number {
		s.Fatalf("the alias stands for %+v, want version %d by record %d", got, version, number)
	}
	return got.Seen
}

func (s *site) history() Chain {
	s.Helper()
	chains, err := History(s.Context(), s.alias.At(""), s.keys)
	s.must(err)
	return chains[0]
}

func (s *site) move(version int) {
	s.must(s.alias.At(s.digests[version]).Tag(s.Context(), "champion"))
}

// next is a record that could follow another.
func (s *site) next(after *Outcome, version int) Record {
	r := after.Record
	r.Number, r.Before, r.From, r.When = r.Number+1, after.Digest, &after.To, time.Now()
	r.To = Model{Digest: s.digests[version], Version: version}
	return r
}

// plant writes a record without asking anybody, and returns its tag.
func (s *site) plant(r Record, key *ecdsa.PrivateKey, state State) string {
	envelope, digest, err := r.seal(key)
	s.must(err)
	tag := slot{alias: "champion", number: r.Number, id: idOf(digest)}.tag(state)
	s.must(s.alias.At(r.To.Digest).Attach(s.Context(), artifactType, envelopeType, envelope, tag))
	return tag
}

// ask sends a request of the distribution API, and returns the answer.
func (s *site) ask(method, path string) string {
	s.Helper()
	request, err := http.NewRequestWithContext(s.Context(), method, s.server.URL+"/v2/times/"+path, nil)
	s.must(err)
	answer, err := s.server.Client().Do(request)
	s.must(err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode/100 != 2 {
		s.Fatalf("%s %s: %s, %v", method, path, answer.Status, err)
	}
	return string(body)
}

// erase deletes the tags of a record, and returns the one that said it was done.
func (s *site) erase(o *Outcome) string {
	at := slot{alias: o.Alias, number: o.Number, id: idOf(o.Digest)}
	s.ask("DELETE", "manifests/"+at.tag(Done))
	s.ask("DELETE", "manifests/"+at.tag(Claimed))
	return at.tag(Done)
}
