package worker

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestChangedArguments(t *testing.T) {
	before := control.EncodeArguments(map[string]string{"lr": "0.1", "data": "hunter2", "seed": "1", "fast": "true"})
	if strings.Contains(before, "hunter2") {
		t.Errorf("a text is stored as it is: %s", before)
	}
	now := control.EncodeArguments(map[string]string{"lr": "0.01", "data": "other", "seed": "1", "pause": "2s"})
	want := []string{"data has changed", "fast is no longer given", "lr was 0.1 and is now 0.01", "pause is new"}
	if got, known := changedArguments(before, now); !known || !slices.Equal(got, want) {
		t.Errorf("changes are %q, want %q", got, want)
	}
	none := control.EncodeArguments(nil)
	if got, known := changedArguments(none, none); !known || got != nil {
		t.Errorf("without arguments: changes %q, known %v", got, known)
	}
	if _, known := changedArguments("", now); known {
		t.Error("a checkpoint of an older gorun has known arguments")
	}
}
