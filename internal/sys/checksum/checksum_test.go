package checksum

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const ofAbc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad" // by the standard

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x")
	write(t, path, "abc")
	if got, err := File(path); got != ofAbc || err != nil {
		t.Errorf("%s, %v", got, err)
	}
	if _, err := File(path + "y"); err == nil {
		t.Error("a missing file has a digest")
	}
}

func TestProgram(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	path := filepath.Join(t.TempDir(), "gorun")
	if _, err := Program(path); err == nil {
		t.Error("a missing program has a digest")
	}
	write(t, path, "abc")
	for range 2 {
		if got, err := Program(path); got != ofAbc || err != nil {
			t.Errorf("%s, %v", got, err)
		}
	}
	// Another one takes its place.
	write(t, path+".new", "abd")
	if err := os.Chtimes(path+".new", time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	want, err := File(path)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Program(path); got != want || err != nil {
		t.Errorf("%s, %v, want %s", got, err, want)
	}
	// One that lies under its digest.
	path = filepath.Join(t.TempDir(), ofAbc, "gorun")
	if _, err := Program(path); err == nil {
		t.Error("a program that isn't under its digest has it")
	}
	write(t, path, "abc")
	if got, err := Program(path); got != ofAbc || err != nil {
		t.Errorf("%s, %v", got, err)
	}
}

func TestProgramsAreReadOnceByAllProcesses(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	path := filepath.Join(t.TempDir(), "gorun")
	write(t, path, "abc")
	now := time.Now()
	ask := func(now time.Time, want string) { // as a new process does
		t.Helper()
		if got, err := new(program).ask(path, now); got != want || err != nil {
			t.Errorf("%s, %v, want %s", got, err, want)
		}
	}
	ask(now, ofAbc)
	if text, err := os.ReadFile(string(cacheFileOf(path))); err == nil {
		t.Errorf("%s is kept of a program that has just changed", text)
	}
	ask(now.Add(2*timeResolution), ofAbc)
	text, err := os.ReadFile(string(cacheFileOf(path)))
	if err != nil || !strings.HasSuffix(string(text), " "+ofAbc) {
		t.Fatalf("kept is %s, %v", text, err)
	}
	// It isn't read again, until it is another one.
	other := strings.Repeat("0", len(ofAbc))
	write(t, string(cacheFileOf(path)), strings.Replace(string(text), ofAbc, other, 1))
	ask(now, other)
	write(t, path, "abcd")
	sum, err := File(path)
	if err != nil {
		t.Fatal(err)
	}
	ask(now, sum)
	// What is damaged doesn't count.
	write(t, string(cacheFileOf(path)), string(text[:len(text)/2]))
	ask(now, sum)
}
