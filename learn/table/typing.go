package table

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/ml/tabletask"
	"github.com/gorun-ml/gorun/internal/text"
)

// findings holds the column statistics of a table, combined from all scanners that parsed it.
type findings struct {
	tallies []tally
	fields  ranges
	sparse  ranges
	rows    int
	skipped int  // number of rows skipped for a missing target; not included in rows
	whole   bool // the statistics cover all rows, not just the first block
}

// values returns the number of non-missing cells in field k.
func (seen *findings) values(k int) int { return seen.rows - int(seen.fields.absent[k]) }

// few reports whether the strays (cells of the wrong kind) are rare enough to be mistakes rather than categories.
func few(strays, values int) bool { return strays < values && strays <= max(1, (strays+values)/10) }

// retype infers the type and the number or date format of each field from the column statistics in seen. It reports
// whether any changed, in which case the rows must be read again. The statistics do not depend on the type that a
// field was read as, so the result depends on neither the initial guess nor the row order.
func (sc *schema) retype(seen *findings, o *Options) (changed bool) {
	was := slices.Clone(sc.Fields)
	formats, evidence := make([]text.Format, len(was)), make([]text.Evidence, len(was))
	for k := range sc.Fields {
		f := &sc.Fields[k]
		if !f.settled {
			sc.decide(k, seen, o)
		}
		formats[k].Kind = text.Words
		if !f.Text {
			formats[k], evidence[k] = text.Format{Kind: text.Kind(f.Kind), Spelling: f.trained}, seen.tallies[k].Evidence
		}
	}
	formats, assumptions := text.Settle(formats, evidence, o.conventions())
	var all text.Signs
	for _, e := range evidence {
		all |= e.Signs()
	}
	for k := range sc.Fields {
		f := &sc.Fields[k]
		f.Spelling, f.assumption = formats[k].Spelling, assumptions[k]
		if units := evidence[k].Units(); len(units) > 0 && !f.inherited {
			f.Spelling.Unit = units[0]
		}
		if f.Kind == Number && f.Spelling.Decimal == "" && !f.inherited && !sc.Sparse {
			// Both are as if points were decimal marks, whichever way the rows were read.
			t := &seen.tallies[k]
			large := max(-t.Least, t.Greatest) >= 1000 || !was[k].Spelling.Grouped && seen.fields.magnitude(k) >= 1000
			f.settlePoints(evidence[k], all, large)
		}
		changed = changed || f.Text != was[k].Text || f.padded != was[k].padded || f.format() != was[k].format()
	}
	return changed
}

// settlePoints decides whether a value such as 1.310 is a fraction or means 1310, for a column in which no cell
// reveals the decimal mark. The point is likely to separate thousands if the column is a currency, or if it also
// holds integers that are all below 1000. The argument large is true if some number of 1000 or more is written
// without a separator. The argument all holds the format clues of all columns combined.
func (f *field) settlePoints(e text.Evidence, all text.Signs, large bool) {
	signs, unit := e.Signs(), f.Spelling.Unit
	if signs&(text.PointOrThousands|text.CommaOrThousands|text.Point|text.Comma) != text.PointOrThousands {
		return
	}
	if !text.Currency(unit) && (signs&text.Whole == 0 || large) {
		return
	}
	cell := e.First(text.PointOrThousands).Text
	if all&text.Point != 0 || text.PointCurrency(unit) || text.Percentage(unit) || f.numbered || f.declared != nil {
		f.assumption = fmt.Sprintf("%.40q is read as a fraction: if its point separates thousands, pass --decimal comma", cell)
		return
	}
	f.Spelling.Decimal, f.Spelling.Grouped = ",", true
	f.assumption = fmt.Sprintf("%.40q is read as thousands, because every point has three digits after it: if it is a fraction, pass --decimal point", cell)
}

// decide infers the type of field k from its statistics, by setting its Kind and whether it is categorical (Text).
func (sc *schema) decide(k int, seen *findings, o *Options) {
	f, t := &sc.Fields[k], &seen.tallies[k]
	kind, fits := seen.commonest(k, f)
	if d := f.declared; d != nil { // cells of other kinds are mistakes, but a time makes a column of dates one of times
		if kind, fits = Kind(d.Kind), true; kind == Date && t.Parsed[slot(text.Time)] > 0 {
			kind = Time
		}
	}
	signs, units := t.Evidence.Signs(), t.Evidence.Units()
	target := sc.Target && k == sc.features()
	// Values that float32 rounds, or whose spelling would be lost, cannot serve as class names or row IDs.
	respelled := len(units) > 0 || kind != Number && kind != Boolean && t.Parsed != [len(t.Parsed)]int{}
	large := kind == Number && !t.saw(sawInfinite) && (signs&text.Rounded != 0 || !f.Text && seen.fields.magnitude(k) >= text.Exact)
	f.padded = fits && kind == Number && signs&(text.Padded|text.Nondigit) == text.Padded && !f.numbered
	switch {
	case target && (o.Task == Numbers || sc.mayRank(o) && fits):
		fits, f.padded = true, false
	case f.padded:
		fits = false
	case !fits, f.declared != nil && kind == Number: // a model has had them as numbers
	case f.trial == trying:
		if fits = !t.mayBeClasses(seen.values(k), respelled); fits {
			f.trial = failed
		}
	case target && f.trial == untried && seen.whole && !f.Text && !t.Over && (respelled || large):
		f.trial, fits = trying, false
	case len(units) > 1 && !slices.ContainsFunc(units, text.Currency): // such as 512 MB and 4 GB
		fits = false
	case f.Name == o.Naming && respelled:
		fits = false
	case !target && f.Name != o.Naming && kind == Number && signs&text.Bare != 0 && signs&text.Undated == 0:
		kind = Date
	}
	if f.Kind, f.Text = kind, !fits; f.Text {
		f.Kind = Number
	}
}

// mayRank reports whether a numeric target is read as relevance grades, and never as classes.
func (sc *schema) mayRank(o *Options) bool {
	return sc.Group != "" && o.Task != tabletask.GuessWithoutRanking
}

// commonest returns the most frequent kind of value, such as number or date, among the cells of field k. The result
// fits is false if cells of other kinds are too frequent to be data entry mistakes. The column is then categorical.
func (seen *findings) commonest(k int, f *field) (kind Kind, fits bool) {
	t := &seen.tallies[k]
	counts, least, greatest := t.Parsed, t.Least, t.Greatest
	if !f.Text {
		direct := seen.values(k) - t.Valued // by the fast path, or from a typed file
		counts[slot(text.Kind(f.Kind))] += direct
		if f.Kind == Number && direct > 0 {
			least, greatest = seen.fields.least[k], seen.fields.greatest[k]
		}
	}
	words := counts[slot(text.Words)]
	if times := counts[slot(text.Time)]; times > 0 {
		counts[slot(text.Time)], counts[slot(text.Date)] = times+counts[slot(text.Date)], 0
	}
	best, all := 0, 0
	for i, n := range counts {
		all += n
		if n > counts[best] && i != slot(text.Words) {
			best = i
		}
	}
	kind = Kind(slots[best])
	values, strays := counts[best], all-counts[best]
	// Such as "unknown" among measurements.
	measured := kind != Boolean && (kind != Number || t.Evidence.Signs()&(text.Point|text.Comma) != 0 || greatest-least > fewClasses)
	return kind, strays == 0 || few(strays, values) || measured && strays < values && strays == words && len(t.Spellings) <= fewSpellings
}

// trial tracks the progress of testing whether the target column holds class labels. For that test, the target is
// read again as text to count its distinct values.
type trial int

const (
	untried trial = iota
	trying
	failed
)

// mayBeClasses reports whether a target that was read as text could hold class labels: it must have few distinct
// values, and they must repeat often enough. values is the number of non-missing cells. The argument respelled is
// true if the cells are not plain numbers, such as dates or numbers with units. If it is false, the values must
// also be integers.
func (t *tally) mayBeClasses(values int, respelled bool) bool {
	fraction := func(name string) bool { return strings.ContainsAny(name, ".,eE") }
	return !t.Over && len(t.Counts) <= fewClasses && 2*len(t.Counts) <= values && (respelled || !slices.ContainsFunc(t.categories(), fraction))
}
