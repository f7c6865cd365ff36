package table

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func cacheFor(t *testing.T, job string) *cache {
	c, err := openCache(job)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestTheNextJobSweepsAfterAKill(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	killed, running := cacheFor(t, "killed"), cacheFor(t, "running")
	defer running.Close()
	if _, err := killed.write(func(*tempPart) error { return nil }); err != nil {
		t.Fatal(err)
	}
	killed.release() // as the kernel does
	cacheFor(t, "next").Close()
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(killed.dir), "*")); !slices.Equal(left, []string{running.dir}) {
		t.Errorf("%v are left, want only %s", left, running.dir)
	}
}

func TestWhereTheCacheIs(t *testing.T) {
	path := saved(t, "a.csv", "x\n1\n")
	t.Setenv("XDG_CACHE_HOME", path)
	refused(t, "not a directory: set XDG_CACHE_HOME", opening(Options{}, path))
	t.Setenv("XDG_CACHE_HOME", "")
	t.Setenv("HOME", "")
	expect(t, 2, []string{"x=1"}, opening(Options{}, path))
}

func FuzzCacheFile(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte("\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00"))
	f.Add(bytes.Repeat([]byte{0xff}, 80))
	f.Fuzz(func(t *testing.T, content []byte) {
		unpack(content)
		want := bytes.Split(content, []byte{1})
		d, err := (&cache{dir: t.TempDir()}).write(func(d *tempPart) error { d.add(want); return nil })
		if err != nil {
			t.Fatal(err)
		}
		file, _ := os.ReadFile(d.file.Name())
		if got, ok := unpack(file); !ok || !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("%q came back as %q", want, got)
		}
	})
}
