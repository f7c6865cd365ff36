package store

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/store/storetest"
)

// hasty has the bounds of a test.
var hasty = policy{tries: 6, pause: time.Millisecond, most: 4 * time.Millisecond, idle: 100 * time.Millisecond}

func open(t *testing.T, prefix string) (*Bucket, *storetest.Server) {
	t.Helper()
	server := storetest.New()
	b, err := Open("s3://"+storetest.Bucket+"/"+prefix, server.Lookup)
	if err != nil {
		t.Fatal(err)
	}
	b.policy = hasty
	t.Cleanup(func() {
		b.Close()
		server.Close()
	})
	return b, server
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

func content(t *testing.T, b *Bucket, name string) string {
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

func TestObjects(t *testing.T) {
	b, server := open(t, "my runs/a+b/")
	if b.Address != "s3://"+storetest.Bucket+"/my runs/a+b" {
		t.Errorf("address %s", b.Address)
	}
	ctx := t.Context()
	other, err := Open("s3://"+storetest.Bucket+"/my runs/a+bc", server.Lookup)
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
	if got := content(t, b, "s/1"); got != "some s/1" {
		t.Errorf("got %q", got)
	}
	if got := content(t, b, "empty"); got != "" {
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

func TestConditions(t *testing.T) {
	b, server := open(t, "")
	ctx := t.Context()
	if err := b.Replace(ctx, "m", "", body("one")); err != nil {
		t.Fatal(err)
	}
	if err := b.Replace(ctx, "m", "", body("two")); !errors.Is(err, ErrChanged) || content(t, b, "m") != "one" {
		t.Errorf("%v, want ErrChanged", err)
	}
	_, version, err := b.Stat(ctx, "m")
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Replace(ctx, "m", version, body("two")); err != nil || content(t, b, "m") != "two" {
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
func TestConcurrentWriters(t *testing.T) {
	b, _ := open(t, "run")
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
		if got := content(t, b, "m"); first < 0 || got != fmt.Sprintf("round %d by %d", round, first) {
			t.Fatalf("it was stored %q, and writer %d was told so", got, first)
		}
		var err error
		if _, was, err = b.Stat(t.Context(), "m"); err != nil {
			t.Fatal(err)
		}
	}
}

// Stores give a list in parts, of 1000 objects at most.
func TestLongList(t *testing.T) {
	b, server := open(t, "run")
	b.policy = patient // a real store needs a while for so many
	const objects = 1001
	server.Fill("run/", objects)
	list, err := b.List(t.Context())
	if err != nil || len(list) != objects {
		t.Fatalf("a list of %d objects, %v, want %d", len(list), err, objects)
	}
	if !slices.IsSortedFunc(list, func(a, b Object) int { return strings.Compare(a.Name, b.Name) }) {
		t.Error("it isn't in the order of names")
	}
}

// A store that is killed while objects come and go, and begins anew, costs time as well; what
// it said to have stored is there.
func TestRestartedStore(t *testing.T) {
	b, server := open(t, "run")
	b.policy = policy{tries: 12, pause: 5 * time.Millisecond, most: time.Second, idle: 5 * time.Second}
	want := strings.Repeat("0123456789", 50000)
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() {
			for range 10 {
				name := fmt.Sprint(i)
				if err := b.Put(t.Context(), name, body(want[:1000*i], want[1000*i:])); err != nil {
					t.Errorf("object %d: %v", i, err)
					return
				}
				if got := content(t, b, name); got != want {
					t.Errorf("object %d has %d other bytes", i, len(got))
				}
			}
		})
	}
	for range 3 {
		server.Restart()
	}
	all.Wait()
}

// A store that fails or hangs now and then costs time, and nothing else.
func TestUnreliableStore(t *testing.T) {
	b, server := open(t, "run")
	b.policy.tries = 20
	r := rand.New(rand.NewPCG(1, 2))
	server.Disturb(func(int, *http.Request) storetest.Fault {
		if r.IntN(2) == 0 {
			return storetest.None
		}
		return []storetest.Fault{storetest.Busy, storetest.Busy, storetest.Lost, storetest.Lost, storetest.Broken, storetest.Broken, storetest.Broken, storetest.Hangs}[r.IntN(8)]
	})
	want := strings.Repeat("0123456789", 20000)
	for i := range 8 {
		name := fmt.Sprint(i)
		if err := b.Put(t.Context(), name, body(want[:1000*i], want[1000*i:])); err != nil {
			t.Fatal(err)
		}
		if got := content(t, b, name); got != want {
			t.Fatalf("object %d has other bytes", i)
		}
		if list, err := b.List(t.Context()); err != nil || len(list) != i+1 {
			t.Fatalf("list %v, %v", list, err)
		}
	}
}

func TestAStoreThatAlwaysFails(t *testing.T) {
	for fault, want := range map[storetest.Fault]string{
		storetest.Busy:  "503 Service Unavailable: SlowDown: later (tried 6 times)",
		storetest.Hangs: "nothing was sent or received for 100ms (tried 6 times)",
	} {
		b, server := open(t, "")
		server.Disturb(func(int, *http.Request) storetest.Fault { return fault })
		if err := b.Put(t.Context(), "x", body("y")); err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		cause := errors.New("the grace is over")
		cancel(cause)
		if err := b.Put(ctx, "x", body("y")); !errors.Is(err, cause) {
			t.Errorf("%v, want the cause", err)
		}
	}
}

func TestRefusals(t *testing.T) {
	b, server := open(t, "")
	b.base.Path = "/nobucket/"
	_, err := b.List(t.Context())
	if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "NoSuchBucket") {
		t.Errorf("%v, want NoSuchBucket", err)
	}
	// Half of that answer would say that an object is not there.
	for broken, want := range map[int]string{1: "404 Not Found: NoSuchBucket", 1000: "404 Not Found, cut short: "} {
		server.Disturb(func(n int, _ *http.Request) storetest.Fault {
			if n <= broken {
				return storetest.Broken
			}
			return storetest.None
		})
		if err := b.Put(t.Context(), "x", body("y")); errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	server.Disturb(nil)
	other := func(name, value string) func(string) (string, bool) {
		return func(asked string) (string, bool) {
			if asked == name {
				return value, true
			}
			return server.Lookup(asked)
		}
	}
	strangers := []string{"AWS_ACCESS_KEY_ID"}
	if server.Real() {
		strangers = append(strangers, "AWS_SECRET_ACCESS_KEY")
	}
	for _, name := range strangers {
		stranger, err := Open("s3://"+storetest.Bucket, other(name, "stranger"))
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close()
		if err := stranger.Put(t.Context(), "x", body("y")); !errors.Is(err, ErrRefused) || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%v, want a stranger's %s to be refused", err, name)
		}
	}
	lookup := other("AWS_ACCESS_KEY_ID", "")
	for address, want := range map[string]string{
		"s3://" + storetest.Bucket: "AWS_ACCESS_KEY_ID is not set",
		"s3://B/x":                 "want s3://BUCKET/PREFIX",
		"s3://":                    "want s3://BUCKET/PREFIX",
		"s3://abc/../x":            "dotted part",
		"s3://abc/a//x":            "empty",
	} {
		if _, err := Open(address, lookup); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", address, err, want)
		}
	}
	if _, err := Open("s3://abc/x", func(name string) (string, bool) { return "ftp://x", true }); err == nil || !strings.Contains(err.Error(), "AWS_ENDPOINT_URL=ftp://x") {
		t.Errorf("%v, want AWS_ENDPOINT_URL to be named", err)
	}
}

func TestAmazonsOwnAddresses(t *testing.T) {
	env := map[string]string{"AWS_REGION": "eu-west-3", "AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "s"}
	lookup := func(name string) (string, bool) { v, ok := env[name]; return v, ok }
	for address, want := range map[string]string{
		"s3://abc/x":   "https://abc.s3.eu-west-3.amazonaws.com/",
		"s3://a.bc/x/": "https://s3.eu-west-3.amazonaws.com/a.bc/",
	} {
		b, err := Open(address, lookup)
		if err != nil || b.base.String() != want {
			t.Errorf("%s: %v, %v, want %s", address, b, err, want)
		}
	}
	for region, want := range map[string]string{
		"cn-north-1":      "https://abc.s3.cn-north-1.amazonaws.com.cn/",
		"cn-northwest-1":  "https://abc.s3.cn-northwest-1.amazonaws.com.cn/",
		"eusc-de-east-1":  "https://abc.s3.eusc-de-east-1.amazonaws.eu/",
		"us-gov-west-1":   "https://abc.s3.us-gov-west-1.amazonaws.com/",
		"us-iso-east-1":   "https://abc.s3.us-iso-east-1.c2s.ic.gov/",
		"us-isob-east-1":  "https://abc.s3.us-isob-east-1.sc2s.sgov.gov/",
		"us-isof-south-1": "https://abc.s3.us-isof-south-1.csp.hci.ic.gov/",
		"eu-isoe-west-1":  "https://abc.s3.eu-isoe-west-1.cloud.adc-e.uk/",
	} {
		env["AWS_REGION"] = region
		b, err := Open("s3://abc/x", lookup)
		if err != nil || b.base.String() != want {
			t.Errorf("%s: %v, %v, want %s", region, b, err, want)
		}
	}
}

// The bytes that a retry sends are those of the first try.
func TestRetriesSendTheSame(t *testing.T) {
	b, server := open(t, "")
	var bodies [][]byte
	server.Disturb(func(n int, r *http.Request) storetest.Fault {
		if n > 2 {
			return storetest.None
		}
		all, _ := io.ReadAll(r.Body)
		bodies = append(bodies, all)
		return storetest.Busy
	})
	if err := b.Put(t.Context(), "x", body("first ", "second")); err != nil {
		t.Fatal(err)
	}
	if len(bodies) != 2 || !bytes.Equal(bodies[0], bodies[1]) || string(bodies[0]) != "first second" || content(t, b, "x") != "first second" {
		t.Errorf("sent %q", bodies)
	}
}
