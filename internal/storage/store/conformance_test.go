package store

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

// hasty pauses little, and has small parts and pages.
var hasty = policy{tries: 6, pause: time.Millisecond, maxPause: 4 * time.Millisecond, idle: time.Minute, part: 16 << 10, page: 3}

// TestConformance is what every dialect does. scripts/e2e/stores runs it against real stores.
func TestConformance(t *testing.T) {
	for _, scheme := range storetest.Schemes() {
		t.Run(scheme, func(t *testing.T) {
			server := storetest.Start(scheme)
			defer server.Close()
			for name, test := range map[string]func(*testing.T, *Bucket, *storetest.Server){
				"objects": testObjects, "names": testNames, "conditions": testConditions, "writers": testConcurrentWriters, "pages": testPages,
				"files": testFiles, "replaced": testReplacedWhileRead, "unreliable": testUnreliableStore, "restarted": testRestartedStore,
				"logins": testLogins, "permissions": testPermissions, "bucket": testMissingBucket, "early": testEarlyRefusal, "glob": testGlob,
			} {
				t.Run(name, func(t *testing.T) {
					server.Disturb(nil)
					test(t, open(t, server.Address("my runs/a+b/"+name), server.Lookup), server)
				})
			}
		})
	}
}

func open(t testing.TB, address string, lookup func(string) (string, bool)) *Bucket {
	t.Helper()
	b, err := Open(address+"/", lookup)
	if err != nil || b.Address != address {
		t.Fatalf("%s is opened as %+v, %v", address, b, err)
	}
	b.policy = hasty
	t.Cleanup(b.Close)
	return b
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// first has the first n requests go wrong.
func first(n int, fault storetest.Fault) func(int, *http.Request) storetest.Fault {
	return func(i int, _ *http.Request) storetest.Fault {
		if i <= n {
			return fault
		}
		return storetest.None
	}
}

func body(pieces ...string) Body {
	var b Body
	all := strings.Join(pieces, "")
	for _, p := range pieces {
		b.Pieces = append(b.Pieces, []byte(p))
	}
	b.Bytes, b.SHA256 = int64(len(all)), sha256.Sum256([]byte(all))
	return b
}

func text(t *testing.T, b *Bucket, name string) string {
	t.Helper()
	r, size, err := b.Get(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	all, err := io.ReadAll(r)
	if err != nil || int64(len(all)) != size {
		t.Fatalf("%d bytes of %d: %v", len(all), size, err)
	}
	return string(all)
}

func testObjects(t *testing.T, b *Bucket, server *storetest.Server) {
	ctx := t.Context()
	other, err := Open(b.Address+"c", server.Lookup)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := other.Put(ctx, "not mine", body("x")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"s/1", "s/2", "empty"} {
		pieces := []string{"some ", name}
		if name == "empty" {
			pieces = nil
		}
		if err := b.Put(ctx, name, body(pieces...)); err != nil {
			t.Fatal(err)
		}
	}
	if got := text(t, b, "s/1"); got != "some s/1" {
		t.Errorf("got %q", got)
	}
	if got := text(t, b, "empty"); got != "" {
		t.Errorf("got %q", got)
	}
	list, err := b.List(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, o := range list {
		names = append(names, o.Name)
		if time.Since(o.Modified) > time.Minute || o.Name != "empty" && o.Bytes != 8 {
			t.Errorf("%+v", o)
		}
	}
	if !slices.Equal(names, []string{"empty", "s/1", "s/2"}) {
		t.Errorf("list %q", names)
	}
	for range 2 {
		if err := b.Delete(ctx, "s/1"); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := b.Get(ctx, "s/1"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%v, want ErrNotExist", err)
	}
	if _, _, err := b.Stat(ctx, "s/1"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%v, want ErrNotExist", err)
	}
}

func testConditions(t *testing.T, b *Bucket, server *storetest.Server) {
	ctx := t.Context()
	if err := b.Replace(ctx, "m", "", body("one")); err != nil {
		t.Fatal(err)
	}
	if err := b.Replace(ctx, "m", "", body("two")); !errors.Is(err, ErrChanged) || text(t, b, "m") != "one" {
		t.Errorf("%v, want ErrChanged", err)
	}
	_, version, err := b.Stat(ctx, "m")
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Replace(ctx, "m", version, body("two")); err != nil || text(t, b, "m") != "two" {
		t.Errorf("%v", err)
	}
	if err := b.Replace(ctx, "m", version, body("three")); !errors.Is(err, ErrChanged) {
		t.Errorf("%v, want ErrChanged", err)
	}
	// The answer is lost, and the next try finds what the first has done.
	server.Disturb(func(n int, _ *http.Request) storetest.Fault {
		if n == 1 {
			return storetest.Lost
		}
		return storetest.None
	})
	if err := b.Replace(ctx, "new", "", body("mine")); err != nil {
		t.Error(err)
	}
}

// Of writers that want to be the first, or to replace the same version, one does.
func testConcurrentWriters(t *testing.T, b *Bucket, server *storetest.Server) {
	was := ""
	for round := range 5 {
		const writers = 8
		errs := make([]error, writers)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() { errs[i] = b.Replace(t.Context(), "m", was, body(fmt.Sprintf("round %d by %d", round, i))) })
		}
		all.Wait()
		first := slices.Index(errs, nil)
		for i, err := range errs {
			if i != first && !errors.Is(err, ErrChanged) {
				t.Errorf("writer %d of %d: %v, want ErrChanged, as %d was the first", i, writers, err, first)
			}
		}
		if got := text(t, b, "m"); first < 0 || got != fmt.Sprintf("round %d by %d", round, first) {
			t.Fatalf("it was stored %q, and writer %d was told so", got, first)
		}
		var err error
		if _, was, err = b.Stat(t.Context(), "m"); err != nil {
			t.Fatal(err)
		}
	}
}

// A name is text, whatever it would mean in a URL or in XML.
func testNames(t *testing.T, b *Bucket, server *storetest.Server) {
	want := []string{"100%41", "<a>&'b'", "a b+c", "a?b=c#d", "größe/日本"}
	for _, name := range want {
		check(t, b.Put(t.Context(), name, body(name)))
		if got := text(t, b, name); got != name {
			t.Errorf("%s has %q", name, got)
		}
	}
	if got := names(t, b); !slices.Equal(got, want) {
		t.Errorf("list %q, want %q", got, want)
	}
	if got := text(t, open(t, b.Address+"/a b+c", server.Lookup), ""); got != "a b+c" {
		t.Errorf("the object at the address itself has %q", got)
	}
	if err := b.Put(t.Context(), "../x", body("y")); err == nil || !strings.Contains(err.Error(), ". or .. path segment") {
		t.Errorf("%v, want a name that leaves the prefix to be refused", err)
	}
}

func names(t *testing.T, b *Bucket) (all []string) {
	t.Helper()
	list, err := b.List(t.Context())
	check(t, err)
	for _, o := range list {
		all = append(all, o.Name)
	}
	return all
}

func testPages(t *testing.T, b *Bucket, server *storetest.Server) {
	want := strings.Fields("a b c/1 c/2 c/3 d e")
	for _, name := range want {
		check(t, b.Put(t.Context(), name, body()))
	}
	pages := make(chan int, len(want))
	server.Disturb(func(n int, _ *http.Request) storetest.Fault { pages <- n; return storetest.None })
	if got := names(t, b); !slices.Equal(got, want) || len(pages) != 3 {
		t.Errorf("list %q in %d pages, want %q in 3", got, len(pages), want)
	}
}

// Files travel in parts where a store has them, each of which may be damaged or lost.
func testFiles(t *testing.T, b *Bucket, server *storetest.Server) {
	if server.Real() {
		b.policy.part = 5 << 20 // the least that S3 allows
	}
	b.policy.tries = 20
	from, to := filepath.Join(t.TempDir(), "from"), filepath.Join(t.TempDir(), "new", "to")
	faults := []storetest.Fault{storetest.Garbled, storetest.Lost, storetest.None, storetest.Garbled, storetest.Broken, storetest.None}
	for _, size := range []int64{0, 1000, 2*b.policy.part + 1} {
		want := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(want)
		check(t, os.WriteFile(from, want, 0o600))
		server.Disturb(func(n int, _ *http.Request) storetest.Fault { return faults[(n-1)%len(faults)] })
		check(t, b.Upload(t.Context(), "f", from))
		server.Disturb(first(2, storetest.Broken))
		check(t, b.Download(t.Context(), "f", to))
		if got, err := os.ReadFile(to); err != nil || !slices.Equal(got, want) {
			t.Errorf("%d bytes came back as %d others, %v", size, len(got), err)
		}
	}
	server.Disturb(first(1000, storetest.Broken))
	b.policy.tries = 2
	if err := b.Download(t.Context(), "f", to+"2"); err == nil {
		t.Error("a download that always breaks has succeeded")
	}
	if left, _ := os.ReadDir(filepath.Dir(to)); len(left) != 1 {
		t.Errorf("it has left %v", left)
	}
}

// A read that goes on after a break never joins two versions.
func testReplacedWhileRead(t *testing.T, b *Bucket, server *storetest.Server) {
	check(t, b.Put(t.Context(), "x", body("old old old")))
	server.Disturb(first(1, storetest.Broken))
	r, _, err := b.Get(t.Context(), "x")
	check(t, err)
	defer r.Close()
	check(t, b.Put(t.Context(), "x", body("new new new")))
	if got, err := io.ReadAll(r); !errors.Is(err, ErrChanged) {
		t.Errorf("%q, %v, want ErrChanged", got, err)
	}
}

// A store that fails or hangs now and then costs time, and nothing else.
func testUnreliableStore(t *testing.T, b *Bucket, server *storetest.Server) {
	b.policy.tries = 20
	r := rand.New(rand.NewPCG(1, 2))
	server.Disturb(func(int, *http.Request) storetest.Fault {
		if r.IntN(2) == 0 {
			return storetest.None
		}
		return []storetest.Fault{storetest.Busy, storetest.Busy, storetest.Lost, storetest.Lost, storetest.Broken, storetest.Broken, storetest.Broken, storetest.Garbled}[r.IntN(8)]
	})
	want := strings.Repeat("0123456789", 1000)
	for i := range 8 {
		name := fmt.Sprint(i)
		if err := b.Put(t.Context(), name, body(want[:1000*i], want[1000*i:])); err != nil {
			t.Fatal(err)
		}
		if got := text(t, b, name); got != want {
			t.Fatalf("object %d has other bytes", i)
		}
		if list, err := b.List(t.Context()); err != nil || len(list) != i+1 {
			t.Fatalf("list %v, %v", list, err)
		}
	}
}

// A store that is killed while objects come and go, and begins anew, costs time as well; what
// it said to have stored is there.
func testRestartedStore(t *testing.T, b *Bucket, server *storetest.Server) {
	b.policy.tries, b.policy.part = 12, defaultPolicy.part
	server.Disturb(func(n int, _ *http.Request) storetest.Fault {
		if n == 9 || n == 30 {
			return storetest.Killed
		}
		return storetest.None
	})
	want := strings.Repeat("0123456789", 5000)
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() {
			for range 5 {
				name := fmt.Sprint(i)
				if err := b.Put(t.Context(), name, body(want[:1000*i], want[1000*i:])); err != nil {
					t.Errorf("object %d: %v", i, err)
					return
				}
				if got := text(t, b, name); got != want {
					t.Errorf("object %d has %d other bytes", i, len(got))
				}
			}
		})
	}
	all.Wait()
}

func testLogins(t *testing.T, b *Bucket, server *storetest.Server) {
	lasting, hourly := server.Logins()
	if server.Real() && b.kind.scheme == "s3://" {
		hourly = nil // versitygw knows only session tokens of its own
	}
	for _, way := range slices.Concat(lasting, hourly) {
		b := open(t, b.Address, server.Login(way).Lookup)
		if err := b.Put(t.Context(), "x", body(way)); err != nil || text(t, b, "x") != way || len(names(t, b)) != 1 {
			t.Errorf("by %s: %v", way, err)
		}
	}
}

// everything is one call of each kind.
func everything(ctx context.Context, b *Bucket) map[verb]error {
	_, _, get := b.Get(ctx, "x")
	_, _, stat := b.Stat(ctx, "x")
	_, list := b.List(ctx)
	return map[verb]error{reading: get, statting: stat, listing: list, writing: b.Put(ctx, "x", body("y")), removing: b.Delete(ctx, "x")}
}

func testPermissions(t *testing.T, b *Bucket, server *storetest.Server) {
	server.Disturb(first(1000, storetest.Forbidden))
	needs := map[string][]string{
		"s3://": {"s3:GetObject", "s3:GetObject", "s3:PutObject", "s3:ListBucket", "s3:DeleteObject"},
		"gs://": {"storage.objects.get", "storage.objects.get", "storage.objects.create", "storage.objects.list", "storage.objects.delete"},
		"az://": {"blobs/read", "blobs/read", "blobs/write", "blobs/read (l", "blobs/delete"},
	}[b.kind.scheme]
	for verb, err := range everything(t.Context(), b) {
		if said := fmt.Sprint(err); !errors.Is(err, ErrRefused) || !strings.Contains(said, "needs "+needs[verb]) || !strings.Contains(said, " on "+b.Address+"/") || strings.Contains(said, "\n") {
			t.Errorf("%v, want one line that names %s and the object", err, needs[verb])
		}
	}
}

// A store may refuse a large object before it has read any of it.
func testEarlyRefusal(t *testing.T, b *Bucket, server *storetest.Server) {
	b.policy.part = defaultPolicy.part
	large := body(strings.Repeat("x", 2<<20))
	server.Disturb(first(1, storetest.Forbidden))
	if err := b.Put(t.Context(), "x", large); !errors.Is(err, ErrRefused) {
		t.Errorf("%v, want the refusal", err)
	}
	server.Disturb(first(2, storetest.Busy))
	check(t, b.Put(t.Context(), "x", large))
}

// A missing bucket is not a missing object, even where half of the answer would say so.
func testMissingBucket(t *testing.T, b *Bucket, server *storetest.Server) {
	b = open(t, b.kind.scheme+"nobucket", server.Lookup)
	server.Disturb(first(1, storetest.Broken))
	_, _, get := b.Get(t.Context(), "x")
	_, list := b.List(t.Context())
	for _, err := range []error{get, list, b.Put(t.Context(), "x", body("y"))} {
		if !errors.Is(err, ErrRefused) || errors.Is(err, fs.ErrNotExist) || !strings.HasPrefix(err.Error(), "404 Not Found: ") {
			t.Errorf("%v, want a refusal", err)
		}
	}
}

// A pattern costs no request for what lies in other folders, or begins otherwise.
func testGlob(t *testing.T, b *Bucket, server *storetest.Server) {
	for _, name := range strings.Fields("a.csv rows-1.csv rows-2/x rows-2/y/z") {
		check(t, b.Put(t.Context(), name, body()))
	}
	for i := range 12 {
		check(t, b.Put(t.Context(), fmt.Sprint("images/", i), body()))
	}
	for pattern, want := range map[string]string{"rows-*": "rows-1.csv rows-2/x rows-2/y/z", "*.csv": "a.csv rows-1.csv", "r?ws-[1]*": "rows-1.csv"} {
		requests := make(chan int, 20)
		server.Disturb(func(n int, _ *http.Request) storetest.Fault { requests <- n; return storetest.None })
		list, err := b.Glob(t.Context(), pattern)
		check(t, err)
		var got []string
		for _, o := range list {
			got = append(got, o.Name)
		}
		if strings.Join(got, " ") != want || len(requests) > 3 {
			t.Errorf("%s: %q in %d requests, want %s in 3 at most", pattern, got, len(requests), want)
		}
	}
}
