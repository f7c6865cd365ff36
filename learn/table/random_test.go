package table

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

// spelled puts each row of a rank's share in its place, as name=value without the zeros of numbers.
func spelled(s *worker.Session, t *Table, rows []string) error {
	blocks, err := t.Share(s)
	for _, b := range blocks {
		for i := range b.Rows {
			var cells []string
			add := func(c Column, v float32) {
				if c.Categories != nil && !missing(v) {
					cells = append(cells, c.Name+"="+c.Categories[int(v)])
				} else if v != 0 {
					cells = append(cells, c.Name+"="+spell(v))
				}
			}
			var row Block
			row.appendRow(&b, i, len(t.columns))
			for c, v := range row.Dense {
				add(t.columns[c], v)
			}
			for k, c := range row.Index {
				add(t.columns[c], row.Values[k])
			}
			if b.Target != nil {
				add(*t.target, b.Target[i])
			}
			if b.Weight != nil {
				add(Column{Name: "weight"}, b.Weight[i])
			}
			if b.Group != nil {
				add(Column{Name: "group"}, float32(b.Group[i]))
			}
			rows[b.First+i] = strings.Join(cells, " ")
		}
	}
	return err
}

// expect checks a table's rows as they are first parsed, and as a new host parses them.
func expect(t *testing.T, ranks int, want []string, open func(*worker.Session) (*Table, error)) {
	t.Helper()
	first, again := make([]string, len(want)), make([]string, len(want))
	learntest.Run(t, ranks, func(s *worker.Session) error {
		table, err := open(s)
		if err != nil {
			return err
		}
		if table.Rows() != len(want) {
			return fmt.Errorf("%d rows, want %d", table.Rows(), len(want))
		}
		err = spelled(s, table, first)
		table.id += "new"
		return cmp.Or(err, spelled(s, table, again))
	})
	for i := range want {
		if first[i] != want[i] || again[i] != want[i] {
			t.Fatalf("row %d is %q, and then %q; want %q", i, first[i], again[i], want[i])
		}
	}
}

func opening(o Options, paths ...string) func(*worker.Session) (*Table, error) {
	return func(s *worker.Session) (*Table, error) { return Open(s, o, paths...) }
}

// refused checks that two ranks fail with one line that has want in it.
func refused(t *testing.T, want string, open func(*worker.Session) (*Table, error)) {
	t.Helper()
	errs := make([]error, 2)
	learntest.Run(t, 2, func(s *worker.Session) error {
		_, errs[s.Rank()] = open(s)
		return nil
	})
	for _, err := range errs {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Fatalf("%v, want a line with %s", err, want)
		}
	}
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

// plainly adds a number to a row, as strconv reads it.
func plainly(row []string, name, cell string) []string {
	v, err := strconv.ParseFloat(cell, 32)
	if err != nil {
		return append(row, name+"=NaN")
	}
	if v == 0 {
		return row
	}
	return append(row, name+"="+spell(float32(v)))
}

func anyNumber(r *rand.Rand) string {
	return fmt.Sprintf(pick(r, "%g", "%.2f", "%e", "%+.0f", "%.20f"), r.NormFloat64()*pick(r, 1e-9, 1, 1e4, 1e20))
}

func TestRandomCSV(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 3))
			comma, end, size := pick(r, ",", ";", "\t"), pick(r, "\n", "\r\n"), pick(r, 1, 7, 1024, 1500)
			classes := pick(r, []string{"-1", "1"}, []string{"no", "yes"}, []string{"false", "true"}, []string{"cat", "dog", "eel"})
			lines, want := []string{strings.Join([]string{"id", "x", "w", "town", "q", "y"}, comma)}, []string{}
			o := Options{Target: "y", Weight: "w", Ignore: []string{"q"}, pieceBytes: 4 << 10}
			if seed%2 == 0 {
				o.Group, o.Task = "q", Classes
			}
			for i := range pick(r, 100, 1024, 2049, 3500) {
				x, w, y := pick(r, anyNumber(r), anyNumber(r), "", "NA"), pick(r, "0", "1", "2.5"), pick(r, classes...)
				town := pick(r, "Ulm", "Köln", "a"+comma+"b", "a\n\nb", `5" disk`, "", fmt.Sprint("t", i/500))
				cell := town
				if strings.ContainsAny(town, comma+"\n\"") || r.IntN(4) == 0 {
					cell = `"` + strings.ReplaceAll(town, `"`, `""`) + `"`
				}
				lines = append(lines, strings.Join([]string{fmt.Sprint("r", i), x, w, cell, fmt.Sprint("q", i/size), y}, comma))
				if r.IntN(50) == 0 {
					lines = append(lines, "")
				}
				row := plainly(append(plainly(nil, "x", x), "town="+cmp.Or(town, "NaN"), "y="+y), "weight", w)
				if o.Group != "" {
					row = plainly(row, "group", fmt.Sprint(i/size))
				}
				want = append(want, strings.Join(row, " "))
			}
			expect(t, 1+r.IntN(4), want, opening(o, saved(t, "a.csv", strings.Join(lines, end)+pick(r, "", end))))
		})
	}
}

func TestRandomLibsvm(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 4))
			base, size, end := r.IntN(2), pick(r, 0, 3, 1024, 2500), pick(r, "\n", "\r\n")
			var lines, want []string
			for i := range pick(r, 50, 1025, 3200) {
				label := anyNumber(r)
				line, values, indices := label, map[int]string{}, r.Perm(12)[:r.IntN(4)]
				if size > 0 {
					line += fmt.Sprint(" qid:", 9000-i/size)
				}
				for _, c := range indices {
					values[c] = anyNumber(r)
					line += fmt.Sprint(pick(r, " ", "\t", "  "), base+c, ":", values[c])
				}
				lines = append(lines, line+pick(r, "", " ", ` # 5" 3:4`, end, end+"# a comment"))
				var row []string
				for _, c := range slices.Sorted(slices.Values(indices)) {
					row = plainly(row, fmt.Sprint(base+c), values[c])
				}
				row = plainly(row, "label", label)
				if size > 0 {
					row = plainly(row, "group", fmt.Sprint(i/size))
				}
				want = append(want, strings.Join(row, " "))
			}
			expect(t, 1+r.IntN(4), want, opening(Options{pieceBytes: 4 << 10}, saved(t, "a.svm", strings.Join(lines, end))))
		})
	}
}

func FuzzLibsvm(f *testing.F) {
	for _, seed := range []string{"1 1:2 3:4\n0 2:1", "1 qid:a 3:1 0:2 # b", "1 2:1 2:3", "1:1\n", "1 99999999999:1", "\ufeff1 1:nan 2:1e99"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, content string) {
		in := &file{name: "a.svm", path: saved(t, "a.svm", content), size: int64(len(content)), listed: tablefile.File{Name: "a.svm"}}
		if in.describe(&Options{}) != nil || in.format != formatLibsvm {
			return
		}
		sc, _ := libsvmSchema(in, &Options{})
		sc.Width = 100 // a fuzzer's indices would take all memory
		src := &source{o: &Options{}, files: []*file{in}, pieces: []piece{{From: in.head.Start.File, To: in.size, Line: in.head.Line}}}
		_ = src.read(newScanner(sc), 0, func(b Block) error {
			m := Memory{Columns: make([]Column, sc.Width), Starts: b.Starts, Index: b.Index, Values: b.Values, Target: b.Target, Group: b.Group}
			if rows, err := m.rows(); err != nil || rows != b.Rows {
				t.Errorf("a block of %d rows has %d: %v", b.Rows, rows, err)
			}
			return nil
		})
	})
}
