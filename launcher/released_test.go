package launcher

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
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

// A detached job that release 0.3.0 stored can resume with the same options and files. Its only host, h1, was killed
// after this command, with a cluster key of 32 characters "0":
//
//	gorun --detach -np 2 --gang -x TOKEN=kept --checkpoint ck sh train.sh first
func TestReleasedDetachedJob(t *testing.T) {
	key := cluster.Key(bytes.Repeat([]byte("0"), len(cluster.Key{})))
	r := Resumer{Host: "h1", Stores: jobstore.Folder("testdata/released/f08ac4a/state/gorun", key.ID()), StoreKey: key.StoreKey()}
	jobs := jobstore.AssessAll(map[string]jobstore.Report{r.Host: r.store().Report()})
	if len(jobs) != 1 {
		t.Fatalf("found %d jobs, want 1", len(jobs))
	}
	a := jobs[0]
	if v := ending(a, a.Written); a.State != jobstore.Interrupted || v != nil {
		t.Errorf("the job has state %d and verdict %+v, want it to resume", a.State, v)
	}
	record, err := os.ReadFile(filepath.Join(string(r.store()), a.ID, "record.json"))
	if err != nil {
		t.Fatal(err)
	}
	checkNothingLost(t, record, a.Record)

	stored, files, err := r.stored(a.ID)
	if err != nil {
		t.Fatal(err)
	}
	sealed, _, err := r.store().Spec(a.ID)
	if err != nil {
		t.Fatal(err)
	}
	box, err := specCipher(r.StoreKey)
	if err != nil {
		t.Fatal(err)
	}
	spec, err := box.Open(nil, nil, sealed, nil)
	if err != nil {
		t.Fatal(err)
	}
	checkNothingLost(t, spec, stored)
	if o := stored.Spec.Options; o.NP != 2 || !o.Gang || o.Checkpoint.Dir != "/srv/job/ck" {
		t.Errorf("options %+v, want a gang of 2 ranks with checkpoints in /srv/job/ck", o)
	}

	task, err := control.ReadTask(bytes.NewReader(stored.Task))
	if err != nil {
		t.Fatal(err)
	}
	if task.Name != "sh" || !slices.Equal(task.Args, []string{"train.sh", "first"}) || task.Dir != "/srv/job" || !slices.Contains(task.Env, "TOKEN=kept") {
		t.Errorf("task %+v, want sh train.sh first in /srv/job, with TOKEN=kept", task)
	}
	if len(files) != 1 || filepath.Base(files[0]) != task.ScriptDigest {
		t.Errorf("files %q, want the script %s", files, task.ScriptDigest)
	}
}

// checkNothingLost checks that decoded still has every value of the JSON text that it was decoded from.
func checkNothingLost(t *testing.T, text []byte, decoded any) {
	t.Helper()
	encoded, err := json.Marshal(decoded)
	var was, is any
	if err := errors.Join(err, json.Unmarshal(text, &was), json.Unmarshal(encoded, &is)); err != nil {
		t.Fatal(err)
	}
	got := map[string]any{}
	visitValues("", is, func(path string, value any) { got[path] = value })
	visitValues("", was, func(path string, want any) {
		if got[path] != want {
			t.Errorf("%s is read as %v, want %v", path, got[path], want)
		}
	})
}

// visitValues calls visit for each scalar in a JSON value.
func visitValues(path string, value any, visit func(path string, value any)) {
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			visitValues(path+"."+name, field, visit)
		}
	case []any:
		for i, element := range value {
			visitValues(fmt.Sprintf("%s[%d]", path, i), element, visit)
		}
	default:
		visit(path, value)
	}
}
