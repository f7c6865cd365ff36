package launcher

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// Scripts depend on these: every released JSON field must still exist with the same type, and exit statuses must
// keep their meaning. testdata/released has one list per release, and the lists only grow.
func TestReleasedFields(t *testing.T) {
	now := []string{
		fmt.Sprint("status usage ", control.StatusUsage), fmt.Sprint("status no-host ", control.StatusNoHost),
		fmt.Sprint("status checkpoint ", control.StatusCheckpoint), fmt.Sprint("status temporary ", control.StatusTemporary),
		fmt.Sprint("status disagree ", control.StatusDisagree), fmt.Sprint("status auth ", control.StatusAuth),
	}
	for name, of := range map[string]any{
		"verdict": job.Verdict{}, "verdict cause": job.Cause{}, "metrics": journal.Metrics{}, "ps": steer.RankLine{}, "events": control.Event{},
	} {
		for field := range reflect.TypeOf(of).Fields() {
			if tag, _, _ := strings.Cut(field.Tag.Get("json"), ","); tag != "" && tag != "-" {
				kind := field.Type
				if kind.Kind() == reflect.Pointer {
					kind = kind.Elem()
				}
				now = append(now, fmt.Sprintf("%s %s %s", name, tag, kind.Kind()))
			}
		}
	}
	slices.Sort(now)
	if path := os.Getenv("GORUN_FIELDS"); path != "" { // for a new release: docs/design/development.md
		if err := os.WriteFile(path, []byte(strings.Join(now, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	lists, err := filepath.Glob("testdata/released/*/fields.txt")
	if err != nil || len(lists) == 0 {
		t.Fatalf("no lists of fields: %v", err)
	}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		for field := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\n' }) {
			if _, found := slices.BinarySearch(now, field); !found {
				t.Errorf("%s has %q, which is gone", list, field)
			}
		}
	}
}
