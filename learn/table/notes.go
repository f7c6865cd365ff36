package table

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
)

func (v *validator) note(format string, args ...any) {
	v.notes = append(v.notes, fmt.Sprintf(format, args...))
}

// noteRounding adds notes for columns in which float32 rounding merges distinct values.
func (v *validator) noteRounding(final []field) {
	// Parquet numbers are already float32 when they arrive, so only their magnitude reveals rounding.
	typed := slices.ContainsFunc(v.files, func(f *file) bool { return f.format == formatParquet })
	var rounded []string
	for k, f := range final {
		magnitude := v.seen.fields.magnitude(k)
		step := float64(math.Nextafter32(magnitude, math.MaxFloat32) - magnitude)
		span := float64(v.seen.fields.greatest[k] - v.seen.fields.least[k])
		switch {
		case f.Text || f.Name == "" || v.Weight && k == len(final)-1:
		case f.Kind == Time && step > 1 && span < coarseSteps*step && v.seen.values(k) > 1:
			v.note("column %q has times within %.0f s, which float32 rounds to %.0f s: "+
				"to keep them apart, write them as seconds since the first", f.Name, span+step, step)
		case f.Kind != Number:
		case v.seen.tallies[k].Evidence.Signs()&text.Rounded == 0 && !(typed && magnitude > text.Exact && magnitude < 1<<64):
		case k == v.features():
			v.note("column %q, the target, has whole numbers that float32 rounds to multiples of %.0f: if they are codes, pass --task classes", f.Name, step)
		default:
			rounded = append(rounded, f.Name)
		}
	}
	if rounded != nil {
		v.note("float32 merges neighboring whole numbers above %d in %s: "+
			"if they are codes, --categories keeps them apart; otherwise subtract an offset", text.Exact, columnList(rounded))
	}
}

// noteCodes adds a note for the user if field k was parsed as numbers or dates but has a cell that may be a
// categorical code, such as 007 or Jan-24.
func (v *validator) noteCodes(k int) {
	f, e := &v.Fields[k], v.seen.tallies[k].Evidence
	switch signs := e.Signs(); {
	case f.settled || f.numbered || k == v.features() && v.o.Task == Numbers:
	case signs&text.Padded != 0:
		v.note("column %q is read as numbers, although %q has a leading zero: if they are codes, name it in --categories", f.Name, short(e.First(text.Padded).Text))
	case signs&text.ShortYear != 0:
		v.note("column %q: %q is read as a month and a year: if it is not, name the column in --categories", f.Name, short(e.First(text.ShortYear).Text))
	}
}

// coarseSteps is the threshold for warning that a time column loses precision as float32. The user is warned if the
// column's range spans fewer than this many float32 values. It equals the number of histogram bins that trees use.
const coarseSteps = 256

// columnList formats column names for a message.
func columnList(names []string) string {
	if len(names) == 1 {
		return "column " + some(names)
	}
	return "columns " + some(names)
}

// texts checks whether field k, which was inferred to be categorical, really holds numbers or dates. It returns an
// error if many of the distinct values are numbers or dates and only a few are words, even if the words fill most
// rows. Otherwise it adds a note for the user if numbers or dates make up a large fraction of the categories.
func (v *validator) texts(k int) error {
	t := &v.seen.tallies[k]
	declared := v.Fields[k].Verbatim && !v.Fields[k].named && k < v.features()
	if v.Fields[k].settled && !declared || v.Fields[k].trial == trying || v.Fields[k].Name == v.o.Naming {
		return nil
	}
	var distinct [len(slots)]int
	var examples [len(slots)]string
	for _, name := range slices.Backward(t.categories()) {
		if kind := text.Parse(name).Kind; kind != text.None {
			distinct[slot(kind)]++
			examples[slot(kind)] = name
		}
	}
	words := distinct[slot(text.Words)]
	distinct[slot(text.Words)] = 0
	best := slices.Index(distinct[:], slices.Max(distinct[:]))
	switch values := distinct[best]; {
	case values <= fewClasses || 3*values < len(t.Counts):
	case v.Fields[k].padded:
		if v.unlike(k) == "" { // otherwise the column is left out, with its own note
			remedy := "write them without leading zeros"
			if k == v.features() {
				remedy = "pass --task numbers"
			}
			v.note("column %q is read as %d codes, because %q has a leading zero: if they are numbers, %s",
				v.Fields[k].Name, len(t.Counts), short(t.Evidence.First(text.Padded).Text), remedy)
		}
	case declared:
		v.note("column %q is read as %d categories, because the file stores its %s, such as %q, as strings: "+
			"store them with their type, unless they are codes", v.Fields[k].Name, len(t.Counts), slots[best].Plural(), short(examples[best]))
	case words > 0 && words <= fewSpellings:
		return v.stray(k, slots[best], t.Parsed[slot(text.Words)])
	default:
		why := "with different units"
		if words > 0 {
			why = fmt.Sprintf("and others are not, such as %q", short(examples[slot(text.Words)]))
		} else if len(t.Evidence.Units()) < 2 {
			why = "and others are of another type"
		}
		v.note("column %q is read as %d categories, although %d of them are %s such as %q, %s",
			v.Fields[k].Name, len(t.Counts), values, slots[best].Plural(), short(examples[best]), why)
	}
	return nil
}
