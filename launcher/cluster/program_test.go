package cluster

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/checksum"
)

// another returns the path of a copy of the test binary with a different digest.
func another(t *testing.T) string {
	t.Helper()
	from, err := os.Open(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	path := filepath.Join(t.TempDir(), "gorun")
	to, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o700)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(to, from); err != nil {
		t.Fatal(err)
	}
	if _, err := to.WriteString("and more"); err != nil {
		t.Fatal(err)
	}
	if err := to.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

// A host accepts jobs from a different gorun binary, which is uploaded to it once.
func TestAnotherGorunIsSent(t *testing.T) {
	o := options("h1", "127.0.0.1")
	o.Programs = filepath.Join(t.TempDir(), "programs")
	a := start(t, o)
	theirs := another(t)
	sum, err := checksum.Program(theirs)
	if err != nil {
		t.Fatal(err)
	}
	c, err := Find(t.Context(), []string{a.Addr()}, testKey, Caller{Version: "gorun v2 (test)", Binary: theirs})
	if err != nil {
		t.Fatal(err)
	}
	if !c.Suits(c.Hosts()[0]) {
		t.Error("the host is said to take no jobs of another gorun")
	}
	for range 2 {
		config := filepath.Join(t.TempDir(), "config")
		agent, err := c.Start(t.Context(), "h1", 1, []byte(config))
		if err != nil {
			t.Fatal(err)
		}
		if err := agent.Close(); err != nil {
			t.Error(err)
		}
	}
	held, err := filepath.Glob(filepath.Join(o.Programs, "*", "*"))
	if err != nil || len(held) != 1 || held[0] != filepath.Join(o.Programs, sum, "gorun") {
		t.Errorf("the host has kept %q (%v), want %s", held, err, sum)
	}

	// An upload that does not match its announced digest is discarded.
	conn, err := dial(t.Context(), a.Addr(), c.creds)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := writeFrame(conn, request{Program: &programRequest{Digest: strings.Repeat("0a", 32), Bytes: 3}}); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write([]byte("ls\n")); err != nil {
		t.Fatal(err)
	}
	got, err := readFrame[response](conn)
	if err != nil || got.Refused == nil || !strings.Contains(got.Refused.Text, "checksum mismatch") {
		t.Errorf("another program than was announced: %+v, %v", got.Refused, err)
	}
	if held, _ := os.ReadDir(o.Programs); len(held) != 1 {
		t.Errorf("the host has kept %v", held)
	}
}
