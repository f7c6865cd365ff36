package checkpoint

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

func openBucket(t *testing.T) (*Archive, *storetest.Server) {
	t.Helper()
	server := storetest.New()
	a, err := Open("s3://"+storetest.Bucket+"/runs/7", server.Lookup)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		a.Close()
		server.Close()
	})
	return a, server
}

// chunked is a store behind a proxy that sends no Content-Length.
type chunked struct{ storage }

func (c chunked) get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	r, _, err := c.storage.get(ctx, name)
	return r, -1, err
}

func TestADownloadOfUnknownSizeIsNotDamaged(t *testing.T) {
	a, _ := openBucket(t)
	publish(t, a, ranked(1, 3), sample(1), maxFileBytes)
	a.store = chunked{a.store}
	if f, err := a.Latest(t.Context(), run); err != nil || !same(named(f.Tensors), named(sample(1))) {
		t.Errorf("%+v, %v", f, err)
	}
}

// The same over an object store: checkpoints of several ranks, the newest that verifies, what
// is kept, and files that a crash has left.
func TestBucket(t *testing.T) {
	a, _ := openBucket(t)
	ctx := t.Context()
	if _, err := a.Latest(ctx, ""); !errors.Is(err, ErrNone) {
		t.Errorf("%v, want ErrNone", err)
	}
	for step := range 4 {
		publish(t, a, ranked(step, 3), sample(step), maxFileBytes)
	}
	f, err := a.Latest(ctx, run)
	if err != nil || f.Meta.Step != 3 || !same(named(f.Tensors), named(sample(3))) || f.Path != "s3://"+storetest.Bucket+"/runs/7/step-000000003" {
		t.Fatalf("%+v, %v", f, err)
	}
	m, err := a.manifest(ctx, 3)
	if err != nil {
		t.Fatal(err)
	}
	// The same try again damages nothing, whatever it would put.
	publish(t, a, ranked(3, 3), sample(3), maxFileBytes)
	other, err := cutReplicated(sample(9), Own{}, 1, 3, maxFileBytes)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.put(ctx, Try{run, 2, 3}, other, other.live()); err != nil {
		t.Fatal(err)
	}
	if f, err := a.Latest(ctx, run); err != nil || f.Meta.Step != 3 || len(f.Skipped) > 0 {
		t.Fatalf("%+v, %v", f, err)
	}
	if err := a.Retain(ctx, Retention{Keep: 2}, Try{run, 2, 3}, time.Now()); err != nil {
		t.Fatal(err)
	}
	objects, err := a.store.list(ctx)
	if err != nil || len(objects) != 2*4 {
		t.Errorf("left %v, %v", objects, err)
	}
	b, err := newBlob(ctx, []byte("torn"))
	if err != nil {
		t.Fatal(err)
	}
	if err := a.store.put(ctx, objectName(3, m.Files[1].Name), b); err != nil {
		t.Fatal(err)
	}
	f, err = a.Latest(ctx, "")
	if err != nil || f.Meta.Step != 2 || len(f.Skipped) != 1 || !strings.Contains(f.Skipped[0].Error(), m.Files[1].Name+": 4 bytes") {
		t.Errorf("step %d, skipped %v, %v", f.Meta.Step, f.Skipped, err)
	}
}

// Who publishes a step that somebody else has published since it looked is refused, and the
// other's stays.
func TestBucketIsPublishedToOnce(t *testing.T) {
	a, _ := openBucket(t)
	ctx := t.Context()
	shard, err := Cut(sample(5), Own{}, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	sums, err := a.put(ctx, Try{run, 2, 5}, shard, shard.live())
	if err != nil {
		t.Fatal(err)
	}
	_, err = a.Publish(ctx, meta(5), sums, func(context.Context) error {
		m := ranked(5, 2)
		m.Run = "another"
		publish(t, a, m, sample(5), maxFileBytes)
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "modified concurrently") {
		t.Errorf("%v, want a conflict", err)
	}
	f, err := a.Latest(ctx, "another")
	if err != nil || f.Meta.Step != 5 {
		t.Errorf("%+v, %v", f, err)
	}
}

// A store that fails now and then costs time. What was said to be published is there.
func TestUnreliableBucket(t *testing.T) {
	a, server := openBucket(t)
	r := rand.New(rand.NewPCG(3, 4))
	server.Disturb(func(int, *http.Request) storetest.Fault {
		return []storetest.Fault{storetest.None, storetest.None, storetest.None, storetest.None, storetest.None, storetest.None, storetest.Busy, storetest.Lost, storetest.Broken}[r.IntN(9)]
	})
	for step := range 3 {
		publish(t, a, ranked(step, 2), sample(step), maxFileBytes)
		if f, err := a.Latest(t.Context(), run); err != nil || f.Meta.Step != step || len(f.Skipped) > 0 {
			t.Fatalf("step %d: %+v, %v", step, f, err)
		}
	}
}

// A store that hangs ends with the caller's patience.
func TestHangingBucket(t *testing.T) {
	a, server := openBucket(t)
	server.Disturb(func(int, *http.Request) storetest.Fault { return storetest.Hangs })
	shard, err := Cut(sample(5), Own{}, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	cause := errors.New("the grace is over")
	ctx, cancel := context.WithTimeoutCause(t.Context(), 50*time.Millisecond, cause)
	defer cancel()
	var failed *IOError
	if _, err := a.put(ctx, Try{run, 2, 5}, shard, shard.live()); !errors.Is(err, cause) || errors.As(err, &failed) {
		t.Errorf("%v, want the cause", err)
	}
}
