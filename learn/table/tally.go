package table

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
)

// place is a cell of the files.
type place struct {
	File, Line int
	Text       string `json:",omitempty"`
}

func (p place) compare(q place) int {
	return cmp.Or(cmp.Compare(p.File, q.File), cmp.Compare(p.Line, q.Line))
}

// sight is something in a column that a message may have to point at.
type sight int

const (
	sawStray sight = iota // what is no number, or no date; among known categories, another one
	sawMissing
	sawInfinite
	sawNegative
	sawPoint // and the other marks, in the order of their bits
	sawComma
	sawPointOrThousands
	sawCommaOrThousands
)

const (
	fewClasses    = 32       // whole numbers that Guess takes for classes
	fewSpellings  = 3        // of strays that are words for a missing number, and no categories
	mostTextBytes = 16 << 20 // of all categories of a column
)

// tally is what has been seen of a field. Tallies add up to the same, however the rows were divided.
type tally struct {
	First     map[sight]place  `json:",omitempty"`
	Strays    int              `json:",omitempty"`
	Spellings []string         `json:",omitempty"` // of strays: all, or more than few
	Counts    map[string]int64 `json:",omitempty"` // of categories
	Wholes    []float32        `json:",omitempty"` // a target's values
	Over      bool             `json:",omitempty"` // Counts or Wholes would be too many, and are left out

	numeric bool      // the field is of plain numbers
	marks   text.Mark // that were seen

	// Categories that aren't known yet get codes in the order in which one thread meets them.
	codes  map[string]int32 // also of other spellings
	names  []string
	counts []int64
	bytes  int
}

// see notes the first place of a sight.
func (t *tally) see(what sight, at place) {
	if was, seen := t.First[what]; seen && was.compare(at) <= 0 {
		return
	}
	if t.First == nil {
		t.First = map[sight]place{}
	}
	at.Text = short(at.Text)
	t.First[what] = at
}

func (t *tally) saw(what sight) bool {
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

// whole notes a value of a target that may be classes.
func (t *tally) whole(v float32) {
	if t.Over || missing(v) || slices.Contains(t.Wholes, v) {
		return
	}
	if t.Wholes = append(t.Wholes, v); len(t.Wholes) > fewClasses || !isWhole(v) {
		t.overflow()
	}
}

// isWhole says whether v is a whole number that no other is rounded to.
func isWhole(v float32) bool { return v > -1<<24 && v < 1<<24 && v == float32(int32(v)) }

func (t *tally) overflow() {
	t.Over, t.Wholes, t.Counts, t.codes, t.names, t.counts = true, nil, nil, nil, nil, nil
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
	for _, v := range other.Wholes {
		t.whole(v)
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
	if t.Over || other.Over || len(t.Counts) > MostCategories || t.bytes > mostTextBytes {
		t.overflow()
	}
}

func (t *tally) categories() []string { return slices.Sorted(maps.Keys(t.Counts)) }
