package table

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

func saved(t testing.TB, name, content string) string {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// spelledRows are the rows of a rank's share, as texts.
func spelledRows(s *worker.Session, t *Table, rows []string) error {
	blocks, err := t.Share(s)
	target, _ := t.Target()
	for _, b := range blocks {
		for i := range b.Rows {
			cells := []string{target.Categories[int(b.Target[i])]}
			for c := 0; b.Dense != nil && c < len(t.columns); c++ {
				if v := b.Dense[i*len(t.columns)+c]; t.columns[c].Categories != nil {
					cells = append(cells, t.columns[c].Categories[int(v)])
				} else {
					cells = append(cells, spell(v))
				}
			}
			if b.Starts != nil {
				for k := b.Starts[i]; k < b.Starts[i+1]; k++ {
					cells = append(cells, t.columns[b.Index[k]].Name+":"+spell(b.Values[k]))
				}
				cells = append(cells, fmt.Sprint(b.Group[i]))
			}
			rows[b.First+i] = strings.Join(cells, "|")
		}
	}
	return err
}

func TestAnyRanksReadWhatWasWritten(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	csv, svm := []string{"id,x,town,y"}, []string{"# a comment"}
	var dense, sparse []string
	for i := range 3300 {
		x, town, y := spell(float32(random.NormFloat64())), []string{"Ulm", "a,\nb", "Aue"}[random.IntN(3)], 2*random.IntN(2)-1
		csv, dense = append(csv, fmt.Sprintf("r%d,%s,\"%s\",%d", i, x, town, y)), append(dense, fmt.Sprintf("%d|%s|%s", y, x, town))
		svm, sparse = append(svm, fmt.Sprintf("%+d qid:%d 9:1 %d:%s", y, i/7, i%5, x)), append(sparse, fmt.Sprintf("%d|%d:%s|9:1|%d", y, i%5, x, i/7))
	}
	for name, c := range map[string]struct {
		lines, want []string
		o           Options
	}{"a.csv": {csv, dense, Options{Target: "y"}}, "a.svm": {svm, sparse, Options{Task: Classes}}} {
		path := saved(t, name, strings.Join(c.lines, "\n"))
		c.o.pieceBytes = 16 << 10
		var mu sync.Mutex
		var ids []string
		for _, ranks := range []int{1, 3, 8} {
			got := make([]string, len(c.want))
			learntest.Run(t, ranks, func(s *worker.Session) error {
				table, err := Open(s, c.o, path)
				if err != nil {
					return err
				}
				bins, err := table.Bins(s, 16)
				if err != nil {
					return err
				}
				mu.Lock()
				ids = append(ids, digest(table.ID(), bins.encode()))
				mu.Unlock()
				return spelledRows(s, table, got)
			})
			for i := range got {
				if got[i] != c.want[i] {
					t.Fatalf("%s on %d ranks: row %d is %q, want %q", name, ranks, i, got[i], c.want[i])
				}
			}
		}
		if len(slices.Compact(ids)) != 1 {
			t.Errorf("%s: tables or bins differ between ranks: %v", name, ids)
		}
		if left, _ := filepath.Glob(os.Getenv("XDG_CACHE_HOME") + "/gorun/tables/*"); left != nil {
			t.Errorf("%s: the cache still has %v", name, left)
		}
	}
}

func TestBadInputIsNamed(t *testing.T) {
	for content, want := range map[string]string{
		"x,labl\n1,a\n2,b\n":              `did you mean "labl"`,
		"x,label\n1,a\n2,a\n":             `one class only, "a"`,
		"x,label\nNA,a\n,b\n":             `column "x" has no value`,
		"x,label\n1,a\n2,\n3,b\n":         `line 3, column "label": the target is missing`,
		"x,label\n1,a\n2,b\nten,a\n4,b\n": `line 4, column "x": "ten" is not a number`,
		"x,label\n1,a\n2,b\n3\n":          `line 4 has 1 fields, want 2`,
		"x,label\n1,a\ninf,b\n":           `line 3, column "x": is infinite`,
		"x,label\n01/02/2024,a\n,b\n":     `line 2, column "x": "01/02/2024" may begin`,
	} {
		path := saved(t, "a.csv", content)
		err := learntest.Try(t, 1, func(s *worker.Session) error {
			_, err := Open(s, Options{Target: "label"}, path)
			return err
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", content, err, want)
		}
	}
}

func TestFilesThatDifferAreNamed(t *testing.T) {
	paths := []string{saved(t, "a.csv", "x,z\n1,2\n3,4\n"), saved(t, "a.csv", "x,z\n1,2\n3,5\n")}
	errs := make([]error, 2)
	learntest.Run(t, 2, func(s *worker.Session) error {
		_, errs[s.Rank()] = Open(s, Options{}, paths[s.Rank()])
		return nil
	})
	for rank, err := range errs {
		if err == nil || !strings.Contains(err.Error(), `differs between hosts: line 3, column "z"`) {
			t.Errorf("rank %d: %v", rank, err)
		}
	}
}
