package learncmd

import (
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/runcmd"
)

func TestSmallTablesGetFewRanks(t *testing.T) {
	for _, c := range []struct {
		bytes             int64
		least, most, want int
	}{
		{0, 0, 8, 1}, {3 * bytesPerRank, 0, 8, 3}, {1 << 40, 0, 8, 8}, {100, 2, 8, 2}, {unknownSize, 0, 8, 8}, {1 << 40, 16, 8, 16},
	} {
		if got := ranksFor(c.bytes, c.least, c.most); got != c.want {
			t.Errorf("%d bytes get %d of %d to %d ranks, want %d", c.bytes, got, c.least, c.most, c.want)
		}
	}
}

func TestThreadsReduceTheRanks(t *testing.T) {
	for _, c := range []struct{ threads, limit, want int }{{0, 0, 8}, {3, 0, 2}, {16, 0, 1}, {2, 3, 3}} {
		if got := mostRanks(8, c.threads, c.limit); got != c.want {
			t.Errorf("8 cores with --threads %d and --max-np %d get %d ranks, want %d", c.threads, c.limit, got, c.want)
		}
	}
}

func TestSizeOf(t *testing.T) {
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

func TestReportIsOneLineOfJSON(t *testing.T) {
	var got strings.Builder
	l := report{
		Kind: "trees", Bundle: "m", Rows: 3, Columns: 1,
		Metrics: map[string]float64{"loss": 1, "auc": math.NaN()}, Importance: []namedValue{{Name: "a\nb", Value: 1}},
	}
	want := `{"kind":"trees","bundle":"m","rows":3,"columns":1,"scaled":false,"metrics":{"loss":1},"importance":[{"name":"a\nb","value":1}]}` + "\n"
	if err := l.writeJSON(&got); err != nil || got.String() != want {
		t.Errorf("%v: %swant %s", err, &got, want)
	}
}

// Ranks get the flag values unchanged, including names with commas and quotes.
func TestRanksGetFlagsUnchanged(t *testing.T) {
	typed, got := newLearnOptions(kinds[0]), newLearnOptions(kinds[0])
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

// Every option of a learner must have a flag.
func TestEveryOptionOfALearnerHasAFlag(t *testing.T) {
	for _, k := range kinds {
		l := newLearnOptions(k)
		l.flags.VisitAll(func(f *pflag.Flag) {
			if err := f.Value.Set("1"); err != nil {
				t.Errorf("%s --%s: %v", k.name, f.Name, err)
			}
		})
		all := []reflect.Value{reflect.ValueOf(l.learner).Elem().Field(0)}
		if k.name == "linear" {
			all = append(all, reflect.ValueOf(l.preprocess.Options))
		}
		for _, options := range all {
			for field, value := range options.Fields() {
				if value.IsZero() && !slices.Contains([]string{"Seed", "Validation", "Methods"}, field.Name) { // other flags set these
					t.Errorf("no flag of %s sets %s.%s", k.name, options.Type(), field.Name)
				}
			}
		}
	}
}

func TestHelpFitsScreenWidth(t *testing.T) {
	learn, _, err := runcmd.Root(cli.NewEnv(), Commands).Find([]string{"learn"})
	if err != nil {
		t.Fatal(err)
	}
	for _, cmd := range append(learn.Commands(), learn) {
		for line := range strings.SplitSeq(cmd.Long+"\nFor example:"+cmd.Example+"\n"+cmd.LocalFlags().FlagUsages(), "\n") {
			if len(line) > cmdline.ScreenWidth {
				t.Errorf("%s: %d columns: %s", cmd.Name(), len(line), line)
			}
		}
	}
}

func TestChangedSettingsAreNamedWithBothValues(t *testing.T) {
	typed := func(line string) settings {
		args := strings.Fields(line)
		l := newLearnOptions(kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.name == args[0] })])
		if err := l.flags.Parse(args[1:]); err != nil {
			t.Fatal(err)
		}
		l.files = l.flags.Args()
		return l.settings()
	}
	for _, c := range [][3]string{
		{"trees a -o m", "trees a -o n --json --trees 500 --patience 3 --rate 0.10", ""},
		{"linear a", "linear a --iterations 900", ""},
		{"kmeans a", "kmeans a --iterations 900 --starts 3", ""},
		{"pca a", "pca a --whiten", ""},
		{"neighbours a", "neighbours a -k 3 --search-effort 9", ""},
		{"trees a", "linear a --l1 1", "the kind was trees, and is linear now"},
		{"trees a", "trees a b", `the files were "a", and are "a" "b" now`},
		{"trees a --depth 3", "trees a --l2 1", "--depth was 3, and is not given now; --l2 was 0, and is 1 now"},
		{"linear a --ignore x,y", "linear a --scale=false", `--ignore was "x,y", and is not given now; --scale was true, and is false now`},
		{"kmeans a", "kmeans a -k 3", "--k was 8, and is 3 now"},
		{"pca a", "pca a --iterations 9", "--iterations was 30, and is 9 now"},
	} {
		if got := strings.Join(typed(c[1]).changes(typed(c[0])), "; "); got != c[2] {
			t.Errorf("%q after %q: %q, want %q", c[1], c[0], got, c[2])
		}
	}
}
