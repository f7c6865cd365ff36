//go:build unix

package control

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

// dup returns a descriptor that no os.File owns, like an inherited descriptor.
func dup(f *os.File) (int, error) { return syscall.Dup(int(f.Fd())) }

func TestReadSecret(t *testing.T) {
	want := [SecretBytes]byte{1, 2, 3, 31: 9}
	pass := func(data []byte) int {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(data); err != nil {
			t.Fatal(err)
		}
		_ = w.Close()
		fd, err := dup(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = r.Close()
		return fd
	}
	got, err := ReadSecret(pass(want[:]), "")
	if err != nil || got != want {
		t.Errorf("read %x (%v)", got, err)
	}
	for _, x := range []struct {
		fd   int
		want string
	}{
		{pass(want[:31]), "has 31 bytes, want 32"},
		{pass(append(want[:], 1)), "has over 32 bytes, want 32"},
		{pass(nil), "has 0 bytes"},
		{0, "GORUN_SECRET_FD=0"},
		{-1, "GORUN_SECRET_FD=-1"},
		{987654, "descriptor 987654"},
	} {
		if _, err := ReadSecret(x.fd, ""); err == nil || !strings.Contains(err.Error(), x.want) || !strings.Contains(err.Error(), "start the program with gorun") {
			t.Errorf("descriptor %d: %v, want %q", x.fd, err, x.want)
		}
	}
}

// A descriptor that has the secret's number but is another file is neither read nor closed.
func TestReadSecretLeavesOtherFilesAlone(t *testing.T) {
	data := make([]byte, SecretBytes)
	pipe := func() *os.File {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		_, _ = w.Write(data)
		_ = w.Close()
		t.Cleanup(func() { _ = r.Close() })
		return r
	}
	path := t.TempDir() + "/log"
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	launchers := PipeID(int(pipe().Fd()))
	for name, c := range map[string]struct {
		own  *os.File
		pipe string
	}{"another pipe": {pipe(), launchers}, "a file under an older launcher": {file, ""}} {
		if _, err := ReadSecret(int(c.own.Fd()), c.pipe); err == nil {
			t.Errorf("%s was taken for the secret", name)
		}
		if n, err := c.own.Read(data); n != len(data) {
			t.Errorf("%s has %d of %d bytes left (%v)", name, n, len(data), err)
		}
	}
}
