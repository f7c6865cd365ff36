package linkmon

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/worker/probe"
)

// Link costs cached by earlier releases are still used, and are read with the same values.
func TestReleasedCosts(t *testing.T) {
	files, err := filepath.Glob("testdata/released/*/links-*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no cached link costs: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var cached cachedCosts
		if err := json.Unmarshal(text, &cached); err != nil {
			t.Fatal(err)
		}
		links, ok := loadCosts(filepath.Dir(file), cached.Hosts, cached.Measured.Add(time.Hour))
		if !ok {
			t.Errorf("%s is not used any more", file)
			continue
		}
		var was, is map[string]any
		if err := errors.Join(json.Unmarshal(cached.Links, &was), json.Unmarshal(probe.Encode(links), &is)); err != nil {
			t.Fatal(err)
		}
		for name, value := range was { // later releases may add fields
			if !reflect.DeepEqual(is[name], value) {
				t.Errorf("%s: %s is read as %v, want %v", file, name, is[name], value)
			}
		}
	}
}
