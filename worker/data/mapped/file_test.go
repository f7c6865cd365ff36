package mapped

import (
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
)

func write(t *testing.T, bytes []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, bytes, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOpen(t *testing.T) {
	for _, want := range []string{"", "numbers"} {
		f, err := Open(write(t, []byte(want)))
		if err != nil || string(f.Bytes) != want {
			t.Fatalf("%q, %v, want %q", f.Bytes, err, want)
		}
		if err := f.Close(); err != nil || f.Close() != nil {
			t.Errorf("closing: %v", err)
		}
	}
	missing := filepath.Join(t.TempDir(), "missing")
	if _, err := Open(missing); err == nil || err.Error() != "data file "+missing+": no such file or directory" {
		t.Errorf("missing file: %v", err)
	}
	if _, err := Open(t.TempDir()); err == nil || !strings.HasPrefix(err.Error(), "data file /") {
		t.Errorf("a folder: %v", err)
	}
}

func at(f *File, i int) (b byte, err error) {
	defer f.Guard(debug.SetPanicOnFault(true), &err)
	return f.Bytes[i], nil
}

// A file that is cut off while it is in use ends in an error, not in the end of the process.
func TestGuard(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("a fault of another system may be told otherwise")
	}
	path := write(t, make([]byte, 1<<20))
	f, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := at(f, 1<<20-1); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 1<<19); err != nil {
		t.Fatal(err)
	}
	if _, err := at(f, 5); err != nil {
		t.Errorf("what is left can't be read: %v", err)
	}
	want := "data file " + path + ": byte 1048575 is no longer readable: the file was truncated"
	if _, err := at(f, 1<<20-1); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
	defer func() {
		if recover() == nil {
			t.Error("another panic was swallowed")
		}
	}()
	_, _ = at(f, 1<<20)
}
