package table

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/text"
)

// mostIndex is the greatest index in a libsvm file.
const mostIndex = 1 << 24

// The names of what stands before the pairs of a line.
const (
	labelName = "label"
	groupName = "qid"
)

const byteOrderMark = "\ufeff"

// libsvmStart is comments and lines without features, and then a line with one.
var libsvmStart = regexp.MustCompile(`^(?:[ \t]*(?:[-+\d.eE]*[ \t]*|#.*)\r?\n)*[ \t]*(?:[-+\d.,eE]+[ \t]+)?(?:qid:\S+|\d+:[-+\d.eE]+)(?:\s|$)`)

func isLibsvm(head []byte, name string) bool {
	switch extension(name) {
	case ".svm", ".libsvm", ".svmlight":
		return true
	case ".csv", ".tsv":
		return false
	}
	return libsvmStart.Match(bytes.TrimPrefix(head, []byte(byteOrderMark)))
}

func (f *file) describeLibsvm(head []byte) error {
	p := piece{To: f.size, Line: 1}
	if bytes.HasPrefix(head, []byte(byteOrderMark)) {
		p.From = int64(len(byteOrderMark))
	}
	r, err := f.openLibsvm(p)
	if err != nil {
		return err
	}
	defer r.close()
	f.names, f.start = []string{labelName, groupName}, f.size
	if _, err := r.next(); errors.Is(err, io.EOF) {
		return nil
	} else if err != nil {
		return err
	}
	f.start, f.line, f.grouped = r.begin, r.number, r.group != ""
	return nil
}

// libsvmRows reads a piece of a file whose lines are: label qid:group index:value index:value # comment
type libsvmRows struct {
	piece      piece
	file       *os.File
	in         *bufio.Reader
	long       []byte // a line that in's buffer doesn't hold
	begin, end int64  // of the line
	number     int

	label, group, pairs string // in a buffer
}

func (f *file) openLibsvm(p piece) (*libsvmRows, error) {
	in, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	return &libsvmRows{piece: p, file: in, in: bufio.NewReaderSize(io.NewSectionReader(in, p.From, f.size-p.From), 64<<10), end: p.From, number: p.Line - 1}, nil
}

// word is the first word of s, and what follows it.
func word(s string) (first, rest string) {
	begin := 0
	for begin < len(s) && s[begin] <= ' ' {
		begin++
	}
	end := begin
	for end < len(s) && s[end] > ' ' {
		end++
	}
	return s[begin:end], s[end:]
}

func (r *libsvmRows) next() (beyond bool, err error) {
	for {
		line, err := r.in.ReadSlice('\n')
		for r.long = r.long[:0]; errors.Is(err, bufio.ErrBufferFull); line, err = r.in.ReadSlice('\n') {
			r.long = append(r.long, line...)
		}
		if len(r.long) > 0 {
			r.long = append(r.long, line...)
			line = r.long
		}
		if err != nil && (len(line) == 0 || !errors.Is(err, io.EOF)) {
			return false, err
		}
		r.begin, r.end, r.number = r.end, r.end+int64(len(line)), r.number+1
		all, _, _ := strings.Cut(unsafe.String(unsafe.SliceData(line), len(line)), "#")
		if r.label, r.pairs = word(all); r.label == "" {
			continue
		}
		if strings.Contains(r.label, ":") {
			r.label, r.pairs = "", all
		}
		r.group = ""
		if first, rest := word(r.pairs); strings.HasPrefix(first, groupName+":") {
			r.group, r.pairs = first[len(groupName)+1:], rest
		}
		return r.begin >= r.piece.To, nil
	}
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
	for pair, rest := word(r.pairs); pair != ""; pair, rest = word(rest) {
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
			return fmt.Errorf("line %d, column %s: %q is no number: mend it", r.number, pair[:colon], short(pair[colon+1:]))
		case v > math.MaxFloat32 || v < -math.MaxFloat32:
			return fmt.Errorf("line %d, column %s: %s", r.number, pair[:colon], infinite)
		case sc.Width > 0 && (index < sc.Base || index >= sc.Base+sc.Width): // training has no such column
			continue
		case index > mostIndex:
			return fmt.Errorf("line %d has the index %s, and %d is the greatest: number the columns anew, or hash them", r.number, short(pair[:colon]), mostIndex)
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

func (r *libsvmRows) close() { r.file.Close() }

// pairs sorts a row by its indices.
type pairs struct {
	index  []int32
	values []float32
}

func (p pairs) Len() int           { return len(p.index) }
func (p pairs) Less(i, j int) bool { return p.index[i] < p.index[j] }
func (p pairs) Swap(i, j int) {
	p.index[i], p.index[j], p.values[i], p.values[j] = p.index[j], p.index[i], p.values[j], p.values[i]
}

// libsvmSchema is that of libsvm files, which have no names to choose columns by.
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
		if sc.Width = len(like.columns); like.columns[0].Name == "0" {
			sc.Base = 0
		}
		if sc.Target = like.target != nil; !like.sparse {
			return nil, errors.New("is libsvm, and the table that it validates is not: give both the same format")
		}
	}
	if sc.Target {
		sc.Fields = []field{o.targetField(labelName, Number)}
	}
	return sc, nil
}
