package loader_test

import (
	"context"
	"crypto/ecdsa"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/signature"
)

// multiplied answers with its input times a number.
func multiplied(by byte) bundle.Version {
	return bundle.Version{Model: onnxtest.Elementwise("Mul", 1, onnx.Tensor{Name: "by", Type: onnx.Int8, Shape: []int{1}, Data: []byte{by}})}
}

func ask(ctx context.Context, models *repository.Repository) (answer float32, err error) {
	two := numeric.Encode[float32](2)
	_, out, err := models.Run(ctx, "m", "", []serving.Tensor{{Name: "x", Type: serving.FP32, Shape: []int{1, 1}, Data: two}})
	if err != nil {
		return 0, err
	}
	return math.Float32frombits(binary.LittleEndian.Uint32(out[0].Data)), nil
}

// TestBundlesAreServedAsTheyChange loads new versions while
// requests go on. Each is answered, by versions that never grow older.
func TestBundlesAreServedAsTheyChange(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "m")
	if _, err := bundle.Write(dir, multiplied(1)); err != nil {
		t.Fatal(err)
	}
	models := new(repository.Repository)
	said := make(chan string, 1000)
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 2, Rows: 8, Waiting: 64, Say: func(line string) { said <- line }}
	if err := l.Add(dir); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	again := make(chan struct{})
	var background sync.WaitGroup
	background.Go(func() { l.Watch(ctx, time.Hour, again) })
	for range 2 {
		background.Go(func() {
			newest := float32(0)
			for ctx.Err() == nil {
				got, err := ask(t.Context(), models)
				if err != nil || got < newest {
					t.Errorf("%v after %v: %v", got, newest, err)
					return
				}
				newest = got
			}
		})
	}
	const versions = 8
	for n := 2; n <= versions; n++ {
		if got, err := bundle.Write(dir, multiplied(byte(n))); err != nil || got != n {
			t.Fatal(got, err)
		}
		again <- struct{}{}
	}
	again <- struct{}{} // is heard only after the one before has been done
	if got, err := ask(t.Context(), models); err != nil || got != 2*versions {
		t.Errorf("at the end: %v, %v", got, err)
	}
	stop()
	background.Wait()
	models.Close()
	if n := len(said); n != versions {
		t.Errorf("%d lines were said, want %d", n, versions)
	}
}

// TestABundleIsCopiedSlowly has the list of digests arrive long before the model. That it is not
// whole is said once, and the version is served as soon as it is.
func TestABundleIsCopiedSlowly(t *testing.T) {
	from, dir := filepath.Join(t.TempDir(), "m"), filepath.Join(t.TempDir(), "m")
	if _, err := bundle.Write(from, multiplied(1)); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(dir, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	if _, err := bundle.Write(from, multiplied(2)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		models := new(repository.Repository)
		said := make(chan string, 100)
		l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 64, Say: func(line string) { said <- line }}
		if err := l.Add(dir); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		watching.Go(func() { l.Watch(ctx, time.Second, nil) })
		for _, name := range []string{"SHA256SUMS", "README.md", "config.pbtxt", "sbom.cdx.json", "2"} {
			<-time.After(time.Second + 50*time.Millisecond) // in the test's time: between the two looks that are compared
			var err error
			if name == "2" {
				err = os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(from, name)))
			} else {
				var text []byte
				if text, err = os.ReadFile(filepath.Join(from, name)); err == nil {
					err = os.WriteFile(filepath.Join(dir, name), text, 0o644)
				}
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(time.Minute)
		stop()
		watching.Wait()
		models.Close()
		close(said)
		var got []string
		for line := range said {
			got = append(got, line)
		}
		want := []string{"serving m, version 1", "reload failed: bundle " + dir + ": 2/MLmodel is missing: the bundle is damaged or was modified", "serving m, version 2"}
		if !slices.Equal(got, want) {
			t.Errorf("said %q, want %q", got, want)
		}
	})
}

func TestADamagedBundleLeavesWhatWasLoaded(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "m")
	if _, err := bundle.Write(dir, multiplied(3)); err != nil {
		t.Fatal(err)
	}
	models := new(repository.Repository)
	said := make(chan string, 10)
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 64, Say: func(line string) { said <- line }}
	if err := l.Add(dir); err != nil {
		t.Fatal(err)
	}
	<-said
	if err := os.WriteFile(filepath.Join(dir, "SHA256SUMS"), []byte("nonsense\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	again, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		l.Watch(ctx, time.Hour, again)
	}()
	again <- struct{}{}
	if got := <-said; !strings.Contains(got, `reload failed: bundle`) || !strings.Contains(got, "nonsense") {
		t.Error(got)
	}
	if _, err := models.Lookup("m", "1"); err != nil {
		t.Error(err)
	}
	stop()
	<-ended
	models.Close()
	if len(said) > 0 {
		t.Errorf("said twice: %s", <-said)
	}
	if err := (&loader.Loader{Models: models, Open: engine.Open, Say: func(string) {}}).Add(dir); err == nil {
		t.Error("a damaged bundle was loaded")
	}
}

// pair is a new pair of keys.
func pair(t *testing.T) (*ecdsa.PrivateKey, signature.Keys) {
	t.Helper()
	name := filepath.Join(t.TempDir(), "k")
	if err := signature.WriteKeys(name); err != nil {
		t.Fatal(err)
	}
	private, err := signature.ReadPrivate(name + ".key")
	if err != nil {
		t.Fatal(err)
	}
	public, err := signature.ReadPublic(name + ".pub")
	if err != nil {
		t.Fatal(err)
	}
	return private, public
}

// TestAVersionThatIsNotSigned is not served, until it is signed; the one before stays.
func TestAVersionThatIsNotSigned(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "m")
	private, public := pair(t)
	write := func(by byte) {
		if _, err := bundle.Write(dir, multiplied(by)); err != nil {
			t.Fatal(err)
		}
	}
	sign := func() {
		if err := signature.Sign(dir, private); err != nil {
			t.Fatal(err)
		}
	}
	models := new(repository.Repository)
	said := make(chan string, 10)
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 64, Trusted: public, Say: func(line string) { said <- line }}
	write(1)
	if err := l.Add(dir); !errors.Is(err, signature.ErrUntrusted) {
		t.Errorf("not signed: %v", err)
	}
	sign()
	if err := l.Add(dir); err != nil {
		t.Fatal(err)
	}
	<-said
	ctx, stop := context.WithCancel(t.Context())
	again := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { l.Watch(ctx, time.Hour, again) })
	look := func(want string, answer float32) {
		t.Helper()
		again <- struct{}{}
		if got := <-said; !strings.Contains(got, want) {
			t.Errorf("said %q, want %q", got, want)
		}
		if got, err := ask(t.Context(), models); err != nil || got != answer {
			t.Errorf("%v, %v: want %v", got, err, answer)
		}
	}
	write(2)
	look("reload failed: bundle "+dir+" is not signed", 2)
	sign()
	look("serving m, version 2", 4)
	stop()
	watching.Wait()
	models.Close()
}

// One damaged version leaves the others to a server that starts.
func TestADamagedVersionLeavesTheOthers(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "m")
	private, public := pair(t)
	for by := range byte(3) {
		if _, err := bundle.Write(dir, multiplied(by+1)); err != nil {
			t.Fatal(err)
		}
	}
	if err := signature.Sign(dir, private); err != nil {
		t.Fatal(err)
	}
	for _, damage := range []struct {
		how  string
		do   func() error
		want float32
	}{
		{"3/metrics.json does not match its checksum", func() error { return os.WriteFile(filepath.Join(dir, "3", "metrics.json"), nil, 0o644) }, 4},
		{"2/notes.txt is not listed", func() error { return os.WriteFile(filepath.Join(dir, "2", "notes.txt"), nil, 0o644) }, 2},
		{"2/MLmodel is missing", func() error { return os.RemoveAll(filepath.Join(dir, "2")) }, 2},
	} {
		if err := damage.do(); err != nil {
			t.Fatal(err)
		}
		for _, trusted := range []signature.Keys{nil, public} {
			models := new(repository.Repository)
			l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 64, Trusted: trusted, Say: func(string) {}}
			if err := l.Add(dir); !errors.Is(err, bundle.ErrDamaged) || !strings.Contains(err.Error(), damage.how) {
				t.Errorf("%v, want %s", err, damage.how)
			}
			if got, err := ask(t.Context(), models); err != nil || got != damage.want {
				t.Errorf("%s: %v, %v; want %v", damage.how, got, err, damage.want)
			}
			models.Close()
		}
	}
	// A list that somebody has changed vouches for nothing.
	list := filepath.Join(dir, "SHA256SUMS")
	text, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(list, append(text, text[:66]...), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := (&loader.Loader{Models: new(repository.Repository), Open: engine.Open, Trusted: public, Say: func(string) {}}).Add(dir); err == nil {
		t.Error("a changed list is trusted")
	}
}

// TestWhatIsGoodIsServed has one of two bundles damaged when the server starts, and mended later.
func TestWhatIsGoodIsServed(t *testing.T) {
	good, dir := filepath.Join(t.TempDir(), "good"), filepath.Join(t.TempDir(), "m")
	for _, dir := range []string{good, dir} {
		if _, err := bundle.Write(dir, multiplied(1)); err != nil {
			t.Fatal(err)
		}
	}
	model := filepath.Join(dir, "1", "model.onnx")
	whole, err := os.ReadFile(model)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(model, whole[1:], 0o644); err != nil {
		t.Fatal(err)
	}
	models := new(repository.Repository)
	defer models.Close()
	said := make(chan string, 10)
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 8, Waiting: 64, Say: func(line string) { said <- line }}
	if err := l.Add(dir); !errors.Is(err, bundle.ErrDamaged) {
		t.Errorf("a damaged bundle: %v", err)
	}
	if err := l.Add(good); err != nil {
		t.Error(err)
	}
	if err := l.Add(filepath.Join(t.TempDir(), "good")); !errors.Is(err, loader.ErrSameName) {
		t.Errorf("another of the same name: %v", err)
	}
	<-said
	if err := os.WriteFile(model, whole, 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	again := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { l.Watch(ctx, time.Hour, again) })
	again <- struct{}{}
	if line := <-said; line != "serving m, version 1" {
		t.Errorf("said %q", line)
	}
	stop()
	watching.Wait()
}
