package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// wantOnly checks that path has the given contents, and is alone in its directory.
func wantOnly(t *testing.T, path, contents string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != contents {
		t.Errorf("the file has %q (%v), want %q", got, err, contents)
	}
	if entries, _ := os.ReadDir(filepath.Dir(path)); len(entries) != 1 {
		t.Errorf("the directory has %v, want one file", entries)
	}
}

func TestWriteReplacesAndSetsPermissions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x"+strings.Repeat("é", 125)) // leaves no room for a longer temporary name
	for _, perm := range []fs.FileMode{0o600, 0o666, 0o700} {
		if err := WriteBytes(path, Options{Perm: perm}, []byte(perm.String())); err != nil {
			t.Fatal(err)
		}
		wantOnly(t, path, perm.String())
		if info, err := os.Stat(path); err != nil || info.Mode() != perm {
			t.Errorf("Stat = %v, %v, want mode %v", info, err, perm)
		}
	}
}

func TestFailedWriteLeavesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := WriteBytes(path, Options{}, []byte("old")); err != nil {
		t.Fatal(err)
	}
	err := Write(path, Options{}, func(w io.Writer) error {
		_, _ = io.WriteString(w, "half")
		return io.ErrUnexpectedEOF
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("Write = %v, want the error of fill", err)
	}
	dir := filepath.Dir(path)
	if WriteBytes(dir, Options{}, nil) == nil {
		t.Error("a file replaced a directory")
	}
	if entries, _ := os.ReadDir(filepath.Dir(dir)); len(entries) != 1 {
		t.Errorf("a failed rename left %v", entries)
	}
	wantOnly(t, path, "old")
}

func TestCommitNewKeepsAnExistingFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for i, want := range []error{nil, fs.ErrExist} {
		f, err := Create(filepath.Dir(path), Options{})
		if err != nil {
			t.Fatal(err)
		}
		_, _ = f.Write([]byte{'a' + byte(i)})
		if err := f.CommitNew(path); !errors.Is(err, want) {
			t.Errorf("writer %d: CommitNew = %v, want %v", i, err, want)
		}
		f.Discard()
		wantOnly(t, path, "a")
	}
}

func TestKeepOpen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	f, err := Create(filepath.Dir(path), Options{KeepOpen: true})
	if err == nil {
		err = f.Commit(path)
	}
	if err != nil {
		t.Fatal(err)
	}
	f.Discard()
	_, err = f.WriteString("later")
	if err = errors.Join(err, f.Close()); err != nil {
		t.Error(err)
	}
	wantOnly(t, path, "later")
}
