// Package settingstest helps test how gorun handles the settings files that transformers and PEFT write.
package settingstest

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

// Stderr returns what do writes to standard error. The test must not be parallel.
func Stderr(t *testing.T, do func()) string {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer func(before *os.File) { os.Stderr = before }(os.Stderr)
	os.Stderr = file
	do()
	text, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Cases returns the test cases in the named JSON file, which scripts/fixtures/settings.py wrote. It reads the file from
// testdata, or from the directory in GORUN_TEST_SETTINGS if that is set. scripts/interop/pretrained fills that
// directory using the installed Python libraries.
func Cases[T any](t *testing.T, name string) []T {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(cmp.Or(os.Getenv("GORUN_TEST_SETTINGS"), "testdata"), name))
	var cases []T
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil || len(cases) == 0 {
		t.Fatalf("%s has %d cases: %v", name, len(cases), err)
	}
	return cases
}
