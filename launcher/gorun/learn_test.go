//go:build !train

package main

import (
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestSmallTablesGetFewRanks(t *testing.T) {
	for _, c := range []struct {
		bytes             int64
		least, most, want int
	}{
		{0, 0, 8, 1}, {3 * bytesOfRank, 0, 8, 3}, {1 << 40, 0, 8, 8}, {100, 2, 8, 2}, {unknownSize, 0, 8, 8}, {1 << 40, 16, 8, 16},
	} {
		if got := ranksFor(c.bytes, c.least, c.most); got != c.want {
			t.Errorf("%d bytes get %d of %d to %d ranks, want %d", c.bytes, got, c.least, c.most, c.want)
		}
	}
}

func TestTheSizeOfFilesFoldersAndPatterns(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"a.csv": "123", "b[1].csv": "12345", "c.svm": "1234567"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]int64{dir: 15, dir + "/*.csv": 8, dir + "/b[1].csv": 5, "s3://bucket/t.csv": unknownSize} {
		if got, err := sizeOf([]string{path}); got != want || err != nil {
			t.Errorf("%s has %d bytes, %v: want %d", path, got, err, want)
		}
	}
}

func TestWhatWasLearntIsOneLineOfJSON(t *testing.T) {
	var got strings.Builder
	l := report{Kind: "trees", Bundle: "m", Rows: 3, Columns: 1, Metrics: map[string]float64{"loss": 1, "auc": math.NaN()}, Importance: []named{{Name: "a\nb", Value: 1}}}
	want := `{"kind":"trees","bundle":"m","rows":3,"columns":1,"scaled":false,"metrics":{"loss":1},"importance":[{"name":"a\nb","value":1}]}` + "\n"
	if err := l.writeJSON(&got); err != nil || got.String() != want {
		t.Errorf("%v: %swant %s", err, &got, want)
	}
}

// Ranks get the values that were typed, also names with commas and quotes.
func TestRanksGetTheFlagsOfALesson(t *testing.T) {
	typed, got := newLesson(kinds[0]), newLesson(kinds[0])
	if err := typed.flags.Parse([]string{"--target", "-a b", "--ignore", `"x,y","""z"`, "--ignore", "[w]", "--rate", "0.123456789", "--json"}); err != nil {
		t.Fatal(err)
	}
	if err := got.flags.Parse(typed.arguments()); err != nil {
		t.Fatal(err)
	}
	typed.flags.VisitAll(func(f *pflag.Flag) {
		if value := got.flags.Lookup(f.Name).Value.String(); value != f.Value.String() {
			t.Errorf("ranks get --%s %s, want %s", f.Name, value, f.Value)
		}
	})
}

// An option that a learner gains needs a flag.
func TestEveryOptionOfALearnerHasAFlag(t *testing.T) {
	for _, k := range kinds {
		l := newLesson(k)
		l.flags.VisitAll(func(f *pflag.Flag) {
			if err := f.Value.Set("1"); err != nil {
				t.Errorf("%s --%s: %v", k.name, f.Name, err)
			}
		})
		all := []reflect.Value{reflect.ValueOf(l.learner).Elem().Field(0)}
		if k.name == "linear" {
			all = append(all, reflect.ValueOf(l.preparing.Options))
		}
		for _, options := range all {
			for field, value := range options.Fields() {
				if value.IsZero() && !slices.Contains([]string{"Seed", "Validation", "Methods"}, field.Name) { // which come by other flags
					t.Errorf("no flag of %s sets %s.%s", k.name, options.Type(), field.Name)
				}
			}
		}
	}
}

func TestTheHelpOfLearnFitsTheScreensWidth(t *testing.T) {
	learn, _, err := (&command{}).root().Find([]string{"learn"})
	if err != nil {
		t.Fatal(err)
	}
	for _, cmd := range append(learn.Commands(), learn) {
		for line := range strings.SplitSeq(cmd.Long+"\nFor example:"+cmd.Example+"\n"+cmd.LocalFlags().FlagUsages(), "\n") {
			if len(line) > screenWidth {
				t.Errorf("%s: %d columns: %s", cmd.Name(), len(line), line)
			}
		}
	}
}
