package bundle

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

const inStore = "s3://" + storetest.Bucket

// aStore points the environment to a store, which refuses all writes after as many as it is told to allow.
func aStore(t *testing.T) (allowed *atomic.Int32) {
	server := storetest.New()
	t.Cleanup(server.Close)
	for _, name := range store.Variables("s3://") {
		value, _ := server.Lookup(name)
		t.Setenv(name, value)
	}
	behind, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	allowed = new(atomic.Int32)
	allowed.Store(1 << 30)
	proxy := httputil.NewSingleHostReverseProxy(behind)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if (r.Method == http.MethodPut || r.Method == http.MethodDelete) && allowed.Add(-1) < 0 {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	t.Setenv("AWS_ENDPOINT_URL", front.URL)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	return allowed
}

// fetched are the versions of a bundle's verified copy.
func fetched(t *testing.T, address string) []int {
	t.Helper()
	dir, err := Fetch(t.Context(), address)
	if err == nil {
		err = Verify(dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	numbers, _ := Versions(dir)
	return numbers
}

func mustWrite(t *testing.T, address string) int {
	t.Helper()
	n, err := Write(address, doubled())
	if err != nil {
		t.Error(err)
	}
	return n
}

// plainlyWhole verifies what a tool gets that copies all objects.
func plainlyWhole(t *testing.T, address string) {
	t.Helper()
	dir, err := mirror.Here().Local(t.Context(), address)
	if err == nil {
		err = Verify(dir)
	}
	if err != nil {
		t.Error(err)
	}
}

func TestAStoreHoldsWhatAFolderWould(t *testing.T) {
	aStore(t)
	address, dir := inStore+"/models/digits", written(t)
	mustWrite(t, address)
	if err := WriteSignature(address, []byte("of version 1")); err != nil {
		t.Fatal(err)
	}
	copied, _ := Fetch(t.Context(), address)
	if text, err := Signature(copied); string(text) != "of version 1" {
		t.Errorf("signature %q, %v", text, err)
	}
	mustWrite(t, address)
	mustWrite(t, dir)
	if err := Refresh(t.Context(), address); err != nil {
		t.Fatal(err)
	}
	want, _ := Digest(dir)
	if got, err := Digest(copied); got != want || Verify(copied) != nil {
		t.Errorf("digest %s, want %s: %v, %v", got, want, err, Verify(copied))
	}
	if text, err := Signature(copied); text != nil || err != nil {
		t.Errorf("a new version has left the signature %q, %v", text, err)
	}
	if p, err := Provenance(address, 2); p["job"] != "7f3a" {
		t.Errorf("provenance %v, %v", p, err)
	}
	if err := Drop(address, 2); err != nil || !slices.Equal(fetched(t, address), []int{1}) {
		t.Errorf("after a drop: %v, %v", fetched(t, address), err)
	}
	plainlyWhole(t, address)
}

func TestAStoredVersionIsWholeWhereverItsWriterEnds(t *testing.T) {
	testsize.Long(t)
	allowed := aStore(t)
	address := inStore + "/digits"
	mustWrite(t, address)
	for writes, err := 0, errors.New("none yet"); err != nil; writes++ {
		before := fetched(t, address)
		allowed.Store(int32(writes))
		v := doubled()
		v.Metrics["writes"] = float64(writes)
		_, err = Write(address, v)
		if after := fetched(t, address); len(after) > len(before)+1 || err == nil && len(after) == len(before) {
			t.Fatalf("after %d writes: versions %v, then %v: %v", writes, before, after, err)
		}
		if len(fetched(t, address)) > 2 { // the list is written: one more, with room to clear up
			allowed.Store(1 << 30)
			_, err = Write(address, v)
		}
		if writes > 1000 {
			t.Fatal(err)
		}
	}
	plainlyWhole(t, address)
}

func TestEachWriterOfAStoreAddsItsOwn(t *testing.T) {
	aStore(t)
	address, numbers := inStore+"/digits", make([]int, 3)
	var writers sync.WaitGroup
	for i := range numbers {
		writers.Go(func() {
			v := doubled()
			v.Provenance["job"] = strconv.Itoa(i)
			var err error
			if numbers[i], err = Write(address, v); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	if got := fetched(t, address); !slices.Equal(got, slices.Sorted(slices.Values(numbers))) {
		t.Errorf("versions %v, and writers were told %v", got, numbers)
	}
	for i, n := range numbers {
		if p, err := Provenance(address, n); p["job"] != strconv.Itoa(i) {
			t.Errorf("version %d is of %v, want job %d: %v", n, p, i, err)
		}
	}
}

func TestWhatIsNoBundleInAStoreIsNamed(t *testing.T) {
	aStore(t)
	b, err := store.Open(inStore, mirror.Here().Lookup)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	mustWrite(t, inStore+"/digits")
	for _, name := range []string{"data/rows.csv", "digits/1/model.onnx"} {
		if err := b.Put(t.Context(), name, mirror.Body([]byte("other"))); err != nil {
			t.Fatal(err)
		}
	}
	if err := CheckFolder(inStore + "/data"); err == nil || !strings.Contains(err.Error(), "other objects") {
		t.Errorf("a prefix with data: %v", err)
	}
	if _, err := Fetch(t.Context(), inStore+"/data"); err == nil || !strings.Contains(err.Error(), inStore+"/data holds no bundle") {
		t.Errorf("a prefix with data: %v", err)
	}
	if _, err := Fetch(t.Context(), inStore+"/digits"); !errors.Is(err, ErrDamaged) {
		t.Errorf("an altered model: %v", err)
	}
}

// A store that rejects every If-Match costs one upload, and the model is kept on this host.
func TestAVersionThatAStoreRefusesIsKept(t *testing.T) {
	aStore(t)
	behind, err := url.Parse(os.Getenv("AWS_ENDPOINT_URL"))
	if err != nil {
		t.Fatal(err)
	}
	var uploads atomic.Int32
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "model.onnx") {
			uploads.Add(1)
		}
		if r.Header.Get("If-Match") != "" {
			w.WriteHeader(http.StatusPreconditionFailed)
			return
		}
		httputil.NewSingleHostReverseProxy(behind).ServeHTTP(w, r)
	}))
	defer front.Close()
	t.Setenv("AWS_ENDPOINT_URL", front.URL)
	mustWrite(t, inStore+"/digits")
	_, err = Write(inStore+"/digits", doubled())
	if !errors.Is(err, store.ErrRefused) || uploads.Load() != 2 {
		t.Fatalf("%v after %d uploads of two models, want a refusal after 2", err, uploads.Load())
	}
	_, kept, _ := strings.Cut(err.Error(), "the model is saved in ")
	if !strings.HasPrefix(kept, os.Getenv("XDG_STATE_HOME")) || Verify(kept) != nil {
		t.Errorf("%v, want a whole bundle in the state folder", err)
	}
}
