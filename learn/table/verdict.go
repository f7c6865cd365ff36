package table

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data"
)

// findings are what some scanners have seen together.
type findings struct {
	tallies []tally
	fields  ranges
	sparse  ranges
	rows    int
}

// values is how many cells of field k have one.
func (seen *findings) values(k int) int { return seen.rows - int(seen.fields.absent[k]) }

// few says whether strays are mistakes among values, and no categories.
func few(strays, values int) bool { return strays < values && strays <= max(1, (strays+values)/10) }

// retype changes the fields that were read as what they are not, and says whether there was any.
// A field begins as numbers, may become booleans or dates, and ends as texts.
func (sc *schema) retype(seen *findings, task Task) (changed bool) {
	for k := range sc.Fields {
		f, t, values := &sc.Fields[k], &seen.tallies[k], seen.values(k)
		if f.settled || f.Text || t.Strays == 0 || few(t.Strays, values) {
			continue
		}
		// Such as "unknown" among measurements.
		measured := t.saw(sawPoint) || t.saw(sawComma) || seen.fields.greatest[k]-seen.fields.least[k] > fewClasses
		if t.Strays < values && len(t.Spellings) <= fewSpellings && measured {
			continue
		}
		stray := t.First[sawStray].Text
		_, boolean := text.Boolean(stray)
		_, clock, moment := text.Moment(stray)
		switch fresh := f.Kind == Number && values == 0; {
		case fresh && boolean:
			f.Kind = Boolean
		case fresh && moment && clock:
			f.Kind = Time
		case fresh && moment:
			f.Kind = Date
		case sc.Target && k == sc.features() && (task == Numbers || sc.Group != ""):
			continue
		default:
			f.Kind, f.Text = Number, true
		}
		changed = true
	}
	return changed
}

const infinite = "is infinite, or beyond the 3.4e38 of float32: give it a number, or none"

// dayOrMonthFirst is a date that people read differently.
var dayOrMonthFirst = regexp.MustCompile(`^\d{1,2}(?:[./-]\d{1,2}[./-]\d{4}|/\d{1,2}/\d{2})\b`)

var singular = map[Kind]string{Number: "no number", Boolean: "neither true nor false", Date: "no date", Time: "no time"}

// verdict decides what the fields are, once all rows have been seen.
type verdict struct {
	*schema
	seen  *findings
	o     *Options
	files []*file

	notes  []string
	commas int // a field with decimal commas; -1 for none
	points bool
}

// judge returns the final fields: a zero one for each that is left out.
func (v *verdict) judge() (final []field, err error) {
	v.commas = slices.IndexFunc(v.seen.tallies, func(t tally) bool { return t.saw(sawComma) })
	v.points = slices.ContainsFunc(v.seen.tallies, func(t tally) bool { return t.saw(sawPoint) })
	final = slices.Clone(v.Fields)
	left := 0
	for k := range final {
		f := &final[k]
		if !f.Text {
			err = v.numbers(k)
		}
		switch {
		case err != nil:
		case k < v.features():
			err = v.feature(k, f)
		case k == v.features() && v.Target:
			err = v.target(k, f)
		default:
			err = v.weight(k)
		}
		if err != nil {
			return nil, err
		}
		if k < v.features() && f.settled {
			left++
		}
	}
	if left == 0 && !v.Sparse {
		return nil, v.whole(fmt.Errorf("%w: %s", errNoFeatures, v.notes[0]))
	}
	return final, nil
}

// at is an error about the first cell of field k that has a sight.
func (v *verdict) at(k int, what sight, format string, args ...any) error {
	return v.files[v.seen.tallies[k].First[what].File].cell(&cellError{v.seen.tallies[k].First[what], v.Fields[k].Name, fmt.Errorf(format, args...)})
}

// whole is an error about all files.
func (v *verdict) whole(err error) error {
	if len(v.files) > 1 {
		return fmt.Errorf("data files %s and %d more: %w", v.files[0].name, len(v.files)-1, err)
	}
	return v.files[0].fail(err)
}

func (f *file) cell(e *cellError) error {
	return f.fail(fmt.Errorf("%s, column %q: %w", f.row(e.at.Line), e.column, e.error))
}

func (f *file) row(line int) string {
	if f.format.text() {
		return fmt.Sprintf("line %d", line)
	}
	return fmt.Sprintf("row %d", line)
}

// numbers refuses the cells of a field without categories that are no numbers, or may be two.
func (v *verdict) numbers(k int) error {
	t := &v.seen.tallies[k]
	switch {
	case t.Strays > 0:
		return v.stray(k, t.Strays)
	case t.saw(sawInfinite):
		return v.at(k, sawInfinite, "%s", infinite)
	case t.saw(sawComma) && t.saw(sawPoint):
		return v.at(k, sawComma, "%q has a decimal comma, and %q in line %d a point: write all the same way", t.First[sawComma].Text, t.First[sawPoint].Text, t.First[sawPoint].Line)
	case t.saw(sawPointOrThousands) && !t.saw(sawPoint) && v.commas >= 0:
		return v.at(k, sawPointOrThousands, "%q may be thousands, because column %q has decimal commas: write it without a point", t.First[sawPointOrThousands].Text, v.Fields[v.commas].Name)
	case t.saw(sawCommaOrThousands) && !t.saw(sawComma) && (v.commas < 0 || v.points):
		return v.at(k, sawCommaOrThousands, "%q may be thousands or a fraction: write it without a comma", t.First[sawCommaOrThousands].Text)
	}
	return nil
}

func (v *verdict) stray(k, strays int) error {
	remedy := "mend it or leave the cell empty; if the column has categories, name it in --categories"
	switch {
	case k == v.features() && v.Target && v.o.Like == nil:
		remedy = "mend it; if the target is classes, say --task classes"
	case k >= v.features() || v.o.Like != nil:
		remedy = "mend it"
	}
	return v.at(k, sawStray, "%q is %s (%d of %d rows are like that): %s", v.seen.tallies[k].First[sawStray].Text, singular[v.Fields[k].Kind], strays, v.seen.rows, remedy)
}

// texts refuses a field that was taken for categories, and is numbers with a few strays.
func (v *verdict) texts(k int) error {
	numbers, strays := 0, 0
	for name, n := range v.seen.tallies[k].Counts {
		if _, _, ok := text.Float(name); ok {
			numbers += int(n)
		} else if !text.Missing(name) {
			strays += int(n)
		}
	}
	if !v.Fields[k].settled && strays > 0 && few(strays, numbers) {
		return v.stray(k, strays)
	}
	return nil
}

// unlike says why the texts of field k are names or free text, and no categories; "" if they are.
func (v *verdict) unlike(k int) string {
	t, values := &v.seen.tallies[k], v.seen.values(k)
	switch {
	case t.Over:
		return fmt.Sprintf("has more than %d different texts, or more than %d MiB of them", MostCategories, mostTextBytes>>20)
	case !v.Fields[k].named && values >= 50 && 10*len(t.Counts) > 9*values:
		return fmt.Sprintf("has %d different texts in %d rows", len(t.Counts), values)
	}
	return ""
}

func (v *verdict) feature(k int, f *field) error {
	t := &v.seen.tallies[k]
	if v.o.Like != nil {
		if at := t.First[sawStray]; t.Strays > 0 {
			v.notes = append(v.notes, fmt.Sprintf("column %q has a category that training never saw in %d rows, first %q in %s: it counts as missing", f.Name, t.Strays, at.Text, v.files[at.File].row(at.Line)))
		}
		return nil
	}
	if v.seen.values(k) == 0 {
		return v.whole(fmt.Errorf("column %q has no value in any of its %d rows: leave it out by --ignore", f.Name, v.seen.rows))
	}
	if !f.Text {
		f.settled = true
		return nil
	}
	if err := v.texts(k); err != nil {
		return err
	}
	if example := t.First[sawStray].Text; !f.settled && dayOrMonthFirst.MatchString(example) {
		return v.at(k, sawStray, "%q may begin with its day or its month: write dates as 2024-01-31, or name the column in --ignore or --categories", example)
	}
	switch why := v.unlike(k); {
	case why == "":
		f.know(t.categories())
	case f.named:
		return v.whole(fmt.Errorf("column %q %s: leave it out by --ignore, or make fewer categories of them", f.Name, why))
	default:
		note := fmt.Sprintf("column %q is left out, because it %s", f.Name, why)
		if !t.Over {
			note += ": --categories keeps it"
		}
		v.notes, *f = append(v.notes, note), field{}
	}
	return nil
}

func (v *verdict) target(k int, f *field) error {
	t := &v.seen.tallies[k]
	switch {
	case t.Strays > 0:
		return v.at(k, sawStray, "%q is none of the classes that training has, %s: mend it, or remove the row", t.First[sawStray].Text, some(f.Categories))
	case v.seen.values(k) == 0:
		return v.whole(fmt.Errorf("column %q, the target, has no value in any of its %d rows: name another", f.Name, v.seen.rows))
	case t.saw(sawMissing):
		return v.at(k, sawMissing, "the target is missing (in %d of %d rows): fill it in, or remove those rows", v.seen.rows-v.seen.values(k), v.seen.rows)
	case f.codes != nil:
		return nil
	case f.Text:
		if why := v.unlike(k); why != "" {
			return v.whole(fmt.Errorf("column %q, the target, %s, which are no classes: name another", f.Name, why))
		}
		if err := v.texts(k); err != nil {
			return err
		}
		f.know(data.ClassNames(t.categories()))
	case v.o.Like == nil && v.o.Task == Guess && v.Group == "" && !t.Over && (f.Kind == Number || f.Kind == Boolean):
		var classes []string
		for _, value := range slices.Sorted(slices.Values(t.Wholes)) {
			classes = append(classes, f.class(value))
		}
		f.know(classes)
	}
	if len(f.Categories) == 1 {
		return v.whole(fmt.Errorf("column %q, the target, has one class only, %q: a model needs rows of at least two", f.Name, f.Categories[0]))
	}
	return nil
}

// class is the name of the class that a number of the field stands for.
func (f *field) class(value float32) string {
	if f.Kind == Boolean {
		return fmt.Sprint(value != 0)
	}
	return spell(value)
}

func (v *verdict) weight(k int) error {
	switch t := &v.seen.tallies[k]; {
	case t.saw(sawMissing):
		return v.at(k, sawMissing, "the weight is missing: fill it in, or remove the row")
	case t.saw(sawNegative):
		return v.at(k, sawNegative, "the weight is %s: want a number from 0 on", t.First[sawNegative].Text)
	case v.seen.fields.greatest[k] == 0:
		return v.whole(errors.New("all weights are 0: give some rows more"))
	}
	return nil
}
