package table

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/ml/tabletask"
	"github.com/gorun-ml/gorun/internal/text"
)

const infinite = "is infinite, or beyond the 3.4e38 of float32: use a finite number, or leave it empty"

// validator checks the fields and finalizes their types once all rows have been seen.
type validator struct {
	*schema
	seen  *findings
	o     *Options
	files []*file

	notes   []string
	leftOut []string // names of the dropped columns
}

// judge validates every field and returns the final fields, with a zero field for each dropped column.
func (v *validator) judge() (final []field, err error) {
	final = slices.Clone(v.Fields)
	left := 0
	if err := v.empty(final); err != nil {
		return nil, err
	}
	for k := range final {
		f := &final[k]
		if !f.Text {
			err = v.numbers(k)
		}
		switch {
		case err != nil, k < v.features() && v.o.Like == nil && v.seen.values(k) == 0:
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
	if v.o.Like == nil {
		v.noteRounding(final)
	}
	return final, nil
}

// empty drops the features that have no values. It returns an error if the user named one of them.
func (v *validator) empty(final []field) error {
	var all, named []string
	for k, f := range final[:v.features()] {
		if v.o.Like == nil && v.seen.values(k) == 0 {
			all, final[k] = append(all, f.Name), (field{})
			if f.named {
				named = append(named, f.Name)
			}
		}
	}
	if named != nil {
		return v.whole(fmt.Errorf("there is no value in any of the %d rows of %s: take it out of the flag that names it", v.seen.rows, columnList(named)))
	}
	v.leftOut = all
	if len(all) == 1 {
		v.note("column %q has no value in any row, and is left out", all[0])
	} else if all != nil {
		v.note("%s have no value in any row, and are left out", columnList(all))
	}
	return nil
}

// at returns a formatted error that names the file, line and column of the first cell in field k that has the given
// anomaly, such as a missing or infinite value.
func (v *validator) at(k int, what anomaly, format string, args ...any) error {
	return v.files[v.seen.tallies[k].First[what].File].cell(&cellError{v.seen.tallies[k].First[what], v.Fields[k].Name, fmt.Errorf(format, args...)})
}

// whole prefixes err with the name of the table's files, for an error about the table as a whole.
func (v *validator) whole(err error) error {
	if len(v.files) > 1 {
		return fmt.Errorf("data files %s and %d more: %w", v.files[0].name, len(v.files)-1, err)
	}
	return v.files[0].fail(err)
}

func (f *file) cell(e *cellError) error {
	return f.fail(fmt.Errorf("%s, column %q: %w", f.row(e.at.Line), e.column, e.error))
}

// row names a row for the user, counting from 1. line is a line number in a text file, and a row index in any other.
func (f *file) row(line int) string {
	if f.format.text() {
		return fmt.Sprintf("line %d", line)
	}
	return fmt.Sprintf("row %d", line+1)
}

// numbers returns an error if a non-categorical field has a cell that is invalid or ambiguous.
func (v *validator) numbers(k int) error {
	t, f := &v.seen.tallies[k], &v.Fields[k]
	switch x, err := t.Evidence.Check(f.format()); {
	case t.Strays > 0:
		return v.stray(k, text.Kind(f.Kind), t.Strays)
	case err != nil:
		err = text.WithFlags(err)
		if k < v.features() && v.o.Like == nil {
			err = fmt.Errorf("%w; or name the column in --ignore or --categories", err)
		}
		return v.files[x.File].cell(&cellError{place{File: x.File, Line: x.Line}, f.Name, err})
	case t.saw(sawInfinite) && (!v.o.Infinite || k >= v.features()):
		return v.at(k, sawInfinite, "%s", infinite)
	case f.assumption != "":
		v.note("column %q: %s", f.Name, f.assumption)
	}
	v.noteCodes(k)
	return v.agrees(k)
}

func (v *validator) stray(k int, kind text.Kind, strays int) error {
	what := "not a " + kind.Noun()
	if kind == text.Boolean {
		what = "neither true nor false"
	}
	remedy := "correct it or leave the cell empty; if the column has categories, name it in --categories"
	switch {
	case k == v.features() && v.Target && v.o.Like == nil:
		remedy = "correct it; if the target is classes, pass --task classes"
	case k >= v.features() || v.o.Like != nil:
		remedy = "correct it"
	}
	cell := v.seen.tallies[k].First[sawStray].Text
	return v.at(k, sawStray, "%q is %s (%d of %d rows are like that): %s%s", cell, what, strays, v.seen.rows, remedy, kind.Advice(cell))
}

// unlike returns the reason why field k looks like identifiers or free text, or "" if it looks categorical.
func (v *validator) unlike(k int) string {
	t, values := &v.seen.tallies[k], v.seen.values(k)
	switch {
	case t.Over:
		return fmt.Sprintf("has more than %d different texts, or more than %d MiB of them", MostCategories, mostTextBytes>>20)
	case !v.Fields[k].named && values >= 50 && 10*len(t.Counts) > 9*values:
		return fmt.Sprintf("has %d different texts in %d rows", len(t.Counts), values)
	}
	return ""
}

func (v *validator) feature(k int, f *field) error {
	t := &v.seen.tallies[k]
	if v.o.Like != nil {
		if t.Strays > 0 {
			at := t.First[sawStray]
			v.notes = append(v.notes, fmt.Sprintf("column %q has a category that training never saw in %d rows, first %q in %s: it counts as missing",
				f.Name, t.Strays, at.Text, v.files[at.File].row(at.Line)))
		}
		return nil
	}
	if !f.Text {
		f.settled = true
		return nil
	}
	if err := v.texts(k); err != nil {
		return err
	}
	switch why := v.unlike(k); {
	case why == "":
		f.know(t.categories())
	case f.named:
		return v.whole(fmt.Errorf("column %q %s: leave it out with --ignore, or merge them into fewer categories", f.Name, why))
	default:
		note := fmt.Sprintf("column %q is left out, because it %s", f.Name, why)
		if !t.Over {
			note += ": --categories keeps it"
		}
		v.notes, v.leftOut, *f = append(v.notes, note), append(v.leftOut, f.Name), field{}
	}
	return nil
}

func (v *validator) target(k int, f *field) error {
	t := &v.seen.tallies[k]
	switch {
	case t.Strays > 0:
		return v.at(k, sawStray, "%q is not one of the training classes, %s: correct it, or remove the row", t.First[sawStray].Text, some(f.Categories))
	case v.seen.values(k) == 0:
		return v.whole(fmt.Errorf("column %q, the target, has no value in any of its %d rows: name another", f.Name, v.seen.rows))
	case t.saw(sawMissing):
		return v.at(k, sawMissing, "the target is missing (in %d of %d rows): fill it in, or pass --skip-missing-target to leave those rows out",
			v.seen.rows-v.seen.values(k), v.seen.rows)
	case f.codes != nil:
		return nil
	case f.Text:
		if why := v.unlike(k); why != "" && f.padded {
			return v.whole(fmt.Errorf("column %q, the target, %s, with leading zeros as in %q: if they are numbers, pass --task numbers",
				f.Name, why, short(t.Evidence.First(text.Padded).Text)))
		} else if why != "" {
			return v.whole(fmt.Errorf("column %q, the target, %s, which cannot be classes: name another", f.Name, why))
		}
		if err := v.texts(k); err != nil {
			return err
		}
		if err := v.classes(k, f); err != nil {
			return err
		}
	case v.o.Like == nil && (v.o.Task == Guess || v.o.Task == tabletask.GuessWithoutRanking) && !v.mayRank(v.o) &&
		!t.Over && (f.Kind == Number || f.Kind == Boolean) &&
		f.Spelling.Unit == "" && !slices.ContainsFunc(t.Distinct, func(v float32) bool { return !isWhole(v) }):
		var classes []string
		for _, value := range slices.Sorted(slices.Values(t.Distinct)) {
			classes = append(classes, f.class(value))
		}
		f.know(classes)
	}
	if len(f.Categories) == 1 {
		return v.whole(fmt.Errorf("column %q, the target, has one class only, %q: a model needs rows of at least two", f.Name, f.Categories[0]))
	}
	return nil
}

// class returns the class name for a numeric value of the field.
func (f *field) class(value float32) string {
	if f.Kind == Boolean {
		return fmt.Sprint(value != 0)
	}
	return spell(value)
}

func (v *validator) weight(k int) error {
	switch t := &v.seen.tallies[k]; {
	case t.saw(sawMissing):
		return v.at(k, sawMissing, "the weight is missing: fill it in, or remove the row")
	case t.saw(sawNegative):
		return v.at(k, sawNegative, "the weight is %s: want a non-negative number", t.First[sawNegative].Text)
	case v.seen.fields.greatest[k] == 0:
		return v.whole(errors.New("all weights are 0: give some rows a positive weight"))
	}
	return nil
}
