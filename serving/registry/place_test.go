package registry

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// TestABundleTakesAnothersPlace at once, and nothing else's.
func TestABundleTakesAnothersPlace(t *testing.T) {
	dir, to := written(t), written(t)
	if err := os.WriteFile(filepath.Join(to, "README.md"), []byte("another\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	repo := repository(t, serve(t, nil)+"/digits:1")
	push(t, dir, repo)
	if folder, _, err := Pull(t.Context(), repo, to, true, nil); err != nil || folder != to {
		t.Fatal(folder, err)
	}
	want, err := bundle.Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := bundle.Contents(to); err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v: want %v", got, err, want)
	}
	if entries, err := os.ReadDir(filepath.Dir(to)); err != nil || len(entries) != 1 {
		t.Errorf("%v, %v: want the bundle alone", entries, err)
	}
	thesis := filepath.Join(t.TempDir(), "thesis")
	if err := os.Mkdir(thesis, 0o755); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Pull(t.Context(), repo, thesis, true, nil); err == nil || !strings.Contains(err.Error(), "thesis holds no bundle, so it is not replaced") {
		t.Errorf("in place of what is no bundle: %v", err)
	}
}

// TestFoldersAreExchanged where the file system can't do it at once, too.
func TestFoldersAreExchanged(t *testing.T) {
	in := func(name string) string { return filepath.Join(t.TempDir(), name) }
	fresh, dir, aside := in("fresh"), in("dir"), in("aside")
	lay := func(path, name string) {
		if err := errors.Join(os.MkdirAll(path, 0o755), os.WriteFile(filepath.Join(path, name), nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	holds := func(path, name string) {
		t.Helper()
		if _, err := os.Stat(filepath.Join(path, name)); err != nil {
			t.Errorf("%v", err)
		}
	}
	lay(fresh, "new")
	if err := move(fresh, dir, aside); err != nil {
		t.Fatal(err)
	}
	holds(dir, "new")
	lay(fresh, "newer")
	if err := move(fresh, dir, aside); err != nil {
		t.Fatal(err)
	}
	holds(dir, "newer")
	holds(aside, "new")
	if err := move(fresh, dir, in("aside")); err == nil {
		t.Error("what isn't there was moved")
	}
	holds(dir, "newer")
}
