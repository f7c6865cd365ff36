package tabular

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/text"
)

// examples are values of each kind, for messages.
var examples = map[text.Kind]string{text.Date: "2024-01-31", text.Time: "2024-01-31 18:30", text.Clock: "18:30", text.Boolean: "true"}

// read returns the value of a field in a column without categories. It is NaN where it is missing.
func (r *Reader) read(f text.Format, field string) (float32, text.Signs, error) {
	v, signs, err := f.Read(field)
	switch {
	case errors.Is(err, text.ErrKind):
		err = fmt.Errorf("%.40q is no %s: the model takes one like %s here, or an empty cell%s", text.Clean(field), f.Kind.Noun(), cmp.Or(examples[f.Kind], "1.5"), f.Kind.Advice(field))
	case err == nil && math.IsInf(float64(v), 0) && !r.about.Table.Infinite:
		err = fmt.Errorf("%.40q is no number that float32 has: correct it, or leave it empty", field)
	}
	return v, signs, err
}

// format is how the collection reads a column.
func (b *Rows) format(column int) text.Format {
	f := b.reader.formats[column]
	if spelling, ok := b.Spellings[column]; ok {
		f.Spelling = spelling
	} else if b.Commas && f.Decimal == "" && f.Kind == text.Number {
		f.Decimal = ","
	}
	return f
}

// spelled sets a cell of a column without categories to what a field says.
func (b *Rows) spelled(column int, field string) error {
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
			err = fmt.Errorf("%.40q stands among both decimal commas and points that may be thousands: write all the same way", field)
		}
	}
	if err != nil {
		return fmt.Errorf("column %q: %w", b.reader.Name(column), err)
	}
	return b.set(column, v)
}

// Literal sets a cell of the last row to a number as programs write it, such as one of JSON. Its point
// is a decimal point, however training's files wrote numbers.
func (b *Rows) Literal(column int, number string) error {
	if !b.Wants(column) || b.reader.Categorical(column) {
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

// observe adds a field to a survey's evidence.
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

// Settle decides the decimal marks and date orders of a surveyed file, starting from training's. It
// returns the Spellings for the collections that read the file, and notes on what it has assumed. It
// refuses a cell that can still be read in two ways, or that contradicts its column.
func (b *Rows) Settle(given text.Conventions) (spellings map[int]text.Spelling, notes []string, err error) {
	formats := make([]text.Format, len(b.evidence))
	for c := range formats {
		formats[c] = b.reader.formats[c]
	}
	settled, assumptions := text.Settle(formats, b.evidence, given)
	for c, f := range settled {
		if units := b.evidence[c].Units(); f.Unit == "" && len(units) > 0 && !text.Percentage(units[0]) && f.Kind == text.Number {
			f.Unit = units[0] // a percentage could stand for either of two numbers
			notes = append(notes, fmt.Sprintf("column %q: a value in %s is read as its plain number, because training's had no unit", b.reader.Name(c), f.Unit))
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
