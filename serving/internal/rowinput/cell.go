package rowinput

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/text"
)

// examples maps each kind of column, such as date or boolean, to an example value for error messages.
var examples = map[text.Kind]string{text.Date: "2024-01-31", text.Time: "2024-01-31 18:30", text.Clock: "18:30", text.Boolean: "true"}

// read parses a field of a non-categorical column. A missing value is NaN.
func (r *Reader) read(f text.Format, field string) (float32, text.Signs, error) {
	v, signs, err := f.Read(field)
	switch {
	case errors.Is(err, text.ErrKind):
		err = fmt.Errorf("%.40q is not a %s: the model takes a value like %s here, or an empty cell%s",
			text.Clean(field), f.Kind.Noun(), cmp.Or(examples[f.Kind], "1.5"), f.Kind.Advice(field))
	case err == nil && math.IsInf(float64(v), 0) && !r.about.Table.Infinite:
		err = fmt.Errorf("%.40q is not a finite float32 number: correct it, or leave it empty", field)
	}
	return v, signs, err
}

// format returns the number or date format for parsing a column: that of the training data, unless b.Spellings or
// b.Commas overrides it.
func (b *Rows) format(column int) text.Format {
	f := b.reader.formats[column]
	if spelling, ok := b.Spellings[column]; ok {
		f.Spelling = spelling
	} else if b.Commas && f.Decimal == "" && f.Kind == text.Number {
		f.Decimal = ","
	}
	return f
}

// setParsed parses a field and sets it as a cell of a non-categorical column.
func (b *Rows) setParsed(column int, field string) error {
	if b.survey {
		b.observe(column, field)
		return nil
	}
	f := b.format(column)
	v, signs, err := b.reader.read(f, field)
	signs &= text.Comma | text.PointOrThousands
	if signs != 0 && f.Decimal == "" {
		if b.marks == nil {
			b.marks = make(map[int]text.Signs)
		}
		b.marks[column] |= signs
		if b.marks[column] == text.Comma|text.PointOrThousands {
			err = fmt.Errorf("%.40q is in a column with both decimal commas and points that may separate thousands: use one format", field)
		}
	}
	if err != nil {
		return fmt.Errorf("column %q: %w", b.reader.Name(column), err)
	}
	return b.set(column, v)
}

// Literal sets a cell of the last row to a number in machine notation, as in JSON. A period is always a decimal
// point, regardless of the format of the training files.
func (b *Rows) Literal(column int, number string) error {
	if !b.Wants(column) || b.reader.plain || b.reader.Categorical(column) {
		return b.Text(column, number)
	}
	if b.survey {
		return nil
	}
	f := b.reader.formats[column]
	f.Decimal, f.Grouped = "", false
	v, _, err := b.reader.read(f, number)
	if err != nil {
		return fmt.Errorf("column %q: %w", b.reader.Name(column), err)
	}
	return b.set(column, v)
}

// observe records a field as evidence of its column's number or date format, for Settle. It is used by Rows from
// [Reader.Survey].
func (b *Rows) observe(column int, field string) {
	if b.evidence == nil {
		b.evidence = make([]text.Evidence, b.reader.Width())
		b.passed = make([]text.Signs, b.reader.Width())
	}
	if _, signs, ok := text.Float(field); ok {
		if signs&^b.passed[column] == 0 {
			return
		}
		b.passed[column] |= signs
	}
	b.evidence[column].See(text.Parse(field), 0, b.rows)
}

// Settle infers the number and date formats of a file: each column's decimal mark and its order of day and month. b
// must come from [Reader.Survey], and all rows of the file must have been added to it. The formats of the training
// data are the starting point.
//
// To parse the file, assign the returned spellings to the Spellings field of a new Rows. The notes describe the
// assumptions that Settle made. It returns an error for a cell that is still ambiguous or that contradicts its
// column's format.
func (b *Rows) Settle(given text.Conventions) (spellings map[int]text.Spelling, notes []string, err error) {
	formats := make([]text.Format, len(b.evidence))
	for c := range formats {
		formats[c] = b.reader.formats[c]
	}
	settled, assumptions := text.Settle(formats, b.evidence, given)
	for c, f := range settled {
		if units := b.evidence[c].Units(); f.Unit == "" && len(units) > 0 && !text.Percentage(units[0]) && f.Kind == text.Number {
			f.Unit = units[0] // percentages are excluded because their scale is ambiguous
			notes = append(notes, fmt.Sprintf("column %q: a value in %s is read as its plain number, because the training data had no unit", b.reader.Name(c), f.Unit))
		}
		if x, err := b.evidence[c].Check(f); err != nil {
			return nil, nil, fmt.Errorf("row %d, column %q: %w", x.Line, b.reader.Name(c), err)
		}
		if assumptions[c] != "" {
			notes = append(notes, fmt.Sprintf("column %q: %s", b.reader.Name(c), assumptions[c]))
		}
		if f != formats[c] && b.evidence[c] != nil {
			if spellings == nil {
				spellings = make(map[int]text.Spelling)
			}
			spellings[c] = f.Spelling
		}
	}
	return spellings, notes, nil
}
