package table

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/learn/internal/memory"
	"github.com/gorun-ml/gorun/worker"
)

// mostIndex is the largest column index that is accepted in a libsvm file.
const mostIndex = 1 << 24

// sparseColumnBytes is the memory that each rank needs per column of a sparse table, even an unused one: for its
// description and statistics, and for a learner's preprocessing and saved model.
const sparseColumnBytes = 704

// limitColumns sets how many columns of a sparse table fit in memory, because a tiny file can have a huge index. It
// is collective.
func (sc *schema) limitColumns(s *worker.Session) error {
	if !sc.Sparse {
		return nil
	}
	spare, err := memory.Check(s, memory.Need{
		What:   fmt.Sprintf("a validation table of %d columns", sc.Width),
		Bytes:  int64(sc.Width) * sparseColumnBytes / 2, // it shares the model
		Advice: renumber,
	})
	if sc.Width == 0 {
		sc.fitting = max(spare/sparseColumnBytes, 1)
	}
	return err
}

const renumber = "renumber the columns, or hash them"

// The column names for the label and the query ID, which precede the index:value pairs on a line of a libsvm file.
const (
	labelName = "label"
	groupName = "qid"
)

func (f *file) describeLibsvm() error {
	f.names = []string{labelName, groupName}
	if f.head.Empty {
		return nil
	}
	r, err := f.openLibsvm(piece{From: f.head.Start.File})
	if err != nil {
		return err
	}
	defer r.close()
	_, err = r.next()
	f.grouped = r.group != ""
	return err
}

// libsvmRows iterates over the rows in one piece (a byte range) of a libsvm file.
type libsvmRows struct {
	piece  piece
	lines  *tablefile.Lines
	number int // current line number

	label, group, pairs string // parts of the current line; they point into the reader's buffer
}

func (f *file) openLibsvm(p piece) (*libsvmRows, error) {
	lines, err := f.reader.Lines(f.head, text.Place{File: p.From})
	return &libsvmRows{piece: p, lines: lines}, err
}

func (r *libsvmRows) next() (beyond bool, err error) {
	line, err := r.lines.Read()
	if err != nil {
		return false, err
	}
	r.number = r.piece.Line - 1 + r.lines.Line()
	r.label, r.group, r.pairs, _ = tablefile.SplitLibsvm(unsafe.String(unsafe.SliceData(line), len(line)))
	return r.lines.Place().File >= r.piece.To, nil
}

func (r *libsvmRows) line() int { return r.number }

func (r *libsvmRows) key() string { return r.group }

func (r *libsvmRows) fill(sc *scanner) error {
	if sc.Target {
		if strings.Contains(r.label, ",") {
			return fmt.Errorf("line %d has the labels %q: want one, with a point as its decimal mark", r.number, short(r.label))
		}
		if r.group != "" && sc.Group == "" {
			return fmt.Errorf("line %d has a qid, and the table's first line has none: give each line one, or none", r.number)
		}
		sc.row[0] = sc.cell(0, r.label)
	}
	b := &sc.block
	begin, last, sorted := len(b.Index), -1, true
	for pair, rest := tablefile.Word(r.pairs); pair != ""; pair, rest = tablefile.Word(rest) {
		index, colon := 0, 0
		for ; colon < len(pair) && pair[colon]-'0' < 10; colon++ {
			index = min(10*index+int(pair[colon]-'0'), mostIndex+1)
		}
		if colon == 0 || colon+1 >= len(pair) || pair[colon] != ':' {
			return fmt.Errorf("line %d has %q: want index:value", r.number, short(pair))
		}
		v, mark, ok := text.Float(pair[colon+1:])
		if !ok && text.Missing(pair[colon+1:]) {
			v, ok = nan(), true
		}
		switch {
		case !ok || mark&(text.Comma|text.CommaOrThousands) != 0:
			return fmt.Errorf("line %d, column %s: %q is not a number", r.number, pair[:colon], short(pair[colon+1:]))
		case v > math.MaxFloat32 || v < -math.MaxFloat32:
			return fmt.Errorf("line %d, column %s: %s", r.number, pair[:colon], infinite)
		case sc.Width > 0 && (index < sc.Base || index >= sc.Base+sc.Width): // training has no such column
			continue
		case index > mostIndex:
			return fmt.Errorf("line %d has the index %s, and %d is the greatest: %s", r.number, short(pair[:colon]), mostIndex, renumber)
		case sc.fitting > 0 && int64(index) > sc.fitting:
			return fmt.Errorf("line %d has the index %d, and so many columns need about %v of memory per rank, but %v is available: %s",
				r.number, index, ram.Bytes(index)*sparseColumnBytes, ram.Bytes(sc.fitting*sparseColumnBytes), renumber)
		}
		sorted, last = sorted && index > last, index
		b.Index, b.Values = append(b.Index, int32(index-sc.Base)), append(b.Values, v)
		if index >= len(sc.sparse.least) {
			sc.sparse.grow(index + 1)
		}
		sc.sparse.stored[index]++
		sc.sparse.see(index, v)
	}
	if !sorted {
		row := pairs{b.Index[begin:], b.Values[begin:]}
		sort.Sort(row)
		for i := 1; i < len(row.index); i++ {
			if row.index[i] == row.index[i-1] {
				return fmt.Errorf("line %d has column %d twice: remove one", r.number, int(row.index[i])+sc.Base)
			}
		}
	}
	return nil
}

func (r *libsvmRows) close() { r.lines.Close() }

// pairs implements sort.Interface to sort a sparse row's values by column index.
type pairs struct {
	index  []int32
	values []float32
}

func (p pairs) Len() int           { return len(p.index) }
func (p pairs) Less(i, j int) bool { return p.index[i] < p.index[j] }
func (p pairs) Swap(i, j int) {
	p.index[i], p.index[j], p.values[i], p.values[j] = p.index[j], p.index[i], p.values[j], p.values[i]
}

// libsvmSchema returns the schema for libsvm files, whose columns have no names and cannot be selected.
func libsvmSchema(f *file, o *Options) (*schema, error) {
	if len(slices.Concat(o.Columns, o.Ignore, o.Categories)) > 0 || o.Weight != "" ||
		cmp.Or(o.Target, labelName) != labelName || cmp.Or(o.Group, groupName) != groupName {
		return nil, errors.New("is libsvm, whose columns have no names: leave out --target, --weight, --group, --columns, --ignore and --categories")
	}
	sc := &schema{Sparse: true, Base: 1, Target: o.Task != NoTarget}
	if sc.Target && (f.grouped || o.Group != "") {
		sc.Group = groupName
	}
	if like := o.Like; like != nil {
		sc.Width = len(like.columns)
		if like.columns[0].Name == "0" {
			sc.Base = 0
		}
		sc.Target = like.target != nil
		if !like.sparse {
			return nil, errors.New("is libsvm, and the table that it validates is not: give both the same format")
		}
	}
	if sc.Target {
		sc.Fields = []field{o.targetField(labelName, Number)}
	}
	return sc, nil
}
