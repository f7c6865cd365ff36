package table

import (
	"cmp"
	"maps"
	"math/big"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
)

// place is the location of a cell in the input files, optionally with its text, for error messages.
type place struct {
	File, Line int
	Text       string `json:",omitempty"`
}

func (p place) compare(q place) int {
	return cmp.Or(cmp.Compare(p.File, q.File), cmp.Compare(p.Line, q.Line))
}

// anomaly is a kind of unusual cell whose first location an error message may need.
type anomaly int

const (
	sawStray anomaly = iota // a cell of the wrong kind; in a categorical column, a word or an unknown category
	sawMissing
	sawInfinite
	sawNegative
)

const (
	fewClasses    = 32       // most distinct integers that Guess treats as classes
	fewSpellings  = 3        // most distinct words that are taken as missing-value markers, not categories
	mostTextBytes = 16 << 20 // limit on the total size of a column's category names
)

// tally holds the statistics of one column that type inference and error messages need. Merged tallies do not
// depend on how the rows were divided among threads and ranks.
type tally struct {
	First     map[anomaly]place   `json:",omitempty"`
	Strays    int                 `json:",omitempty"`
	Spellings []string            `json:",omitempty"` // distinct words; collection stops beyond fewSpellings
	Counts    map[string]int64    `json:",omitempty"` // row count of each category
	Files     map[string]*big.Int `json:",omitempty"` // for each class of a target, the files that have it
	Distinct  []float32           `json:",omitempty"` // distinct values of a numeric target
	Over      bool                `json:",omitempty"` // Counts or Distinct grew too large and was dropped

	// Evidence for the field's type, independent of the type that the cells were read as.
	Evidence        text.Evidence   `json:",omitempty"`
	Parsed          [len(slots)]int `json:",omitzero"`  // cell count by kind, excluding the fast path and typed values
	Valued          int             `json:",omitempty"` // parsed cells that gave a value
	Spanned         bool            `json:",omitempty"` // a number was parsed
	Least, Greatest float32         `json:",omitempty"` // range of the parsed numbers

	numeric bool       // text.Float reads the field
	marks   text.Signs // signs that Evidence already has, which the fast path may therefore accept
	typing  bool       // the field is provisionally categorical, and its type is still being inferred
	labels  uint64     // bit i is set if distinct has been called with the integer i

	// New categories get codes in the order in which this thread encounters them.
	codes  map[string]int32 // code of each category, including its other spellings
	names  []string
	counts []int64
	bytes  int
}

// slots lists the kinds of cells that a tally counts, in the order of tally.Parsed.
var slots = [...]text.Kind{text.Number, text.Boolean, text.Date, text.Time, text.Clock, text.Words}

func slot(kind text.Kind) int { return slices.Index(slots[:], kind) }

// observe records how a cell is written, as evidence for the column's type. One call is enough for all cells with
// the same text.
func (t *tally) observe(c text.Cell, cell string, at place) {
	t.Evidence.See(c, at.File, at.Line)
	switch c.Kind {
	case text.Words:
		t.spelled(text.Clean(cell))
	case text.Number:
		v := finite(c.Float())
		t.span(v, v)
	}
}

func (t *tally) span(least, greatest float32) {
	if t.Spanned {
		least, greatest = min(least, t.Least), max(greatest, t.Greatest)
	}
	t.Spanned, t.Least, t.Greatest = true, least, greatest
}

// count adds n to the number of parsed cells of a kind. Missing cells are not counted.
func (t *tally) count(kind text.Kind, n int) {
	if kind != text.None {
		t.Parsed[slot(kind)] += n
	}
}

// countCategories handles a column that was provisionally read as categorical while its type is being inferred. For
// each category in the tally other, it parses the name to find its kind, such as number or date, and adds the
// category's count to t's count for that kind. It does nothing for any other column.
func (t *tally) countCategories(other *tally) {
	for code := 0; other.typing && code < len(other.names); code++ {
		t.count(text.Parse(other.names[code]).Kind, int(other.counts[code]))
	}
}

// see records the first location of an anomaly.
func (t *tally) see(what anomaly, at place) {
	if was, seen := t.First[what]; seen && was.compare(at) <= 0 {
		return
	}
	if t.First == nil {
		t.First = map[anomaly]place{}
	}
	at.Text = short(at.Text)
	t.First[what] = at
}

func (t *tally) saw(what anomaly) bool {
	_, seen := t.First[what]
	return seen
}

func (t *tally) spelled(stray string) {
	if len(t.Spellings) <= fewSpellings && !slices.Contains(t.Spellings, stray) {
		if stray = short(stray); !slices.Contains(t.Spellings, stray) {
			t.Spellings = append(t.Spellings, stray)
		}
	}
}

// distinct records v among the distinct values of a numeric target, which determine whether the target holds
// classes. It stops collecting beyond fewClasses values.
func (t *tally) distinct(v float32) {
	if i := uint32(int32(v)); i < 64 && float32(i) == v { // searching for a random label would mispredict branches
		if t.labels>>i&1 != 0 {
			return
		}
		t.labels |= 1 << i
	}
	if t.Over || missing(v) || slices.Contains(t.Distinct, v) {
		return
	}
	if t.Distinct = append(t.Distinct, v); len(t.Distinct) > fewClasses {
		t.overflow()
	}
}

// isWhole reports whether v is an integer in the range where float32 represents every integer exactly.
func isWhole(v float32) bool { return v > -text.Exact && v < text.Exact && v == float32(int32(v)) }

func (t *tally) overflow() {
	t.countCategories(t)
	t.Files = nil
	t.Over, t.Distinct, t.Counts, t.codes, t.names, t.counts = true, nil, nil, nil, nil, nil
}

// add adds another tally to t.
func (t *tally) add(other *tally) {
	for what, at := range other.First {
		t.see(what, at)
	}
	t.Strays += other.Strays
	for _, stray := range other.Spellings {
		t.spelled(stray)
	}
	for _, v := range other.Distinct {
		t.distinct(v)
	}
	for _, x := range other.Evidence {
		t.Evidence.Add(x)
	}
	for i, n := range other.Parsed {
		t.Parsed[i] += n
	}
	t.countCategories(other)
	t.Valued += other.Valued
	if other.Spanned {
		t.span(other.Least, other.Greatest)
	}
	count := func(name string, n int64) {
		if t.Counts == nil {
			t.Counts = map[string]int64{}
		}
		if t.Counts[name] == 0 {
			t.bytes += len(name)
		}
		t.Counts[name] += n
	}
	for name, n := range other.Counts {
		count(name, n)
	}
	for code, name := range other.names {
		count(name, other.counts[code])
	}
	for name, files := range other.Files {
		all := t.classFiles(name)
		all.Or(all, files)
	}
	if t.Over || other.Over || len(t.Counts) > MostCategories || t.bytes > mostTextBytes {
		t.overflow()
	}
}

func (t *tally) categories() []string { return slices.Sorted(maps.Keys(t.Counts)) }
