package text

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"
)

// Kind is the type of a cell, or of a column. Bundles store these names.
type Kind string

// The kinds of cells and columns. Words (free text) and None (a missing value) apply only to cells.
const (
	Number  Kind = ""
	Boolean Kind = "boolean" // 0 or 1
	Date    Kind = "date"    // days since 1970
	Time    Kind = "time"    // seconds since 1970, in UTC
	Clock   Kind = "clock"   // a time of day, in seconds since midnight
	Words   Kind = "text"
	None    Kind = "missing"
)

// Noun returns the noun that messages use for one value of kind k, such as "number" or "time of day".
func (k Kind) Noun() string {
	if k == Clock {
		return "time of day"
	}
	return cmp.Or(string(k), "number")
}

// Plural returns the plural of Noun.
func (k Kind) Plural() string {
	if k == Clock {
		return "times of day"
	}
	return k.Noun() + "s"
}

// Signs is a set of flags that describe the notation of a table cell, such as its decimal mark or the date orders
// that it rules out. The flags of a column are the union of its cells' flags.
type Signs uint32

// The flags of Signs. The first group describes numbers, and the second describes dates that don't begin with a
// four-digit year.
const (
	Point            Signs = 1 << iota // the decimal mark is a point: 1.5, or 1,234,567
	Comma                              // the decimal mark is a comma
	PointOrThousands                   // 1.234
	CommaOrThousands                   // 1,234
	Grouped                            // points or commas separate thousands
	Bare                               // a number other than 0 without a unit
	Rounded                            // a whole number that float32 can't hold
	Undated                            // a number that is not a date like 20240131
	Padded                             // only digits, with a leading zero: 007
	Nondigit                           // a number that has more than digits: -7, 7.5 or $7
	Whole                              // a number other than 0 without a point or a comma

	NotDMY // no valid date if the day comes first
	NotMDY
	NotYMD
	Differs // the valid orders give different dates
	Dotted
	Slashed
	Dashed
	ShortYear // a month's name and two digits, which could also be a day: Jan-24
)

// A Cell is a parsed table cell. Its numeric value may depend on the Format of its column, as with 1,234 or
// 01/02/2024.
type Cell struct {
	Kind  Kind
	Signs Signs
	Unit  string // a currency, % or a unit of measurement

	field   string
	plain   string     // a number as strconv reads it; a mark that may be either is a decimal point
	seconds [3]float64 // a date's value in each of Orders; other non-numeric values use only the first
}

// Parse determines the kind of a table cell, such as number or date, from its text alone. The result refers to the
// memory of field.
func Parse(field string) Cell {
	c := Cell{field: Clean(field)}
	if Missing(c.field) {
		c.Kind = None
	} else if is, ok := Truth(c.field); ok {
		c.Kind = Boolean
		if is {
			c.seconds[0] = 1
		}
	} else if !c.parseNumber() && !c.parseMoment() {
		return Cell{Kind: Words, field: c.field}
	}
	return c
}

// Truth parses "true" or "false", ignoring case and surrounding spaces. ok is false for any other text.
func Truth(field string) (value, ok bool) {
	field = strings.TrimSpace(field)
	value = strings.EqualFold(field, "true")
	return value, value || strings.EqualFold(field, "false")
}

// A Format specifies how the cells of a column are converted to numbers. Training determines it, and the bundle
// stores it.
type Format struct {
	Kind Kind `json:"kind,omitempty"`
	Spelling
}

// FormatsKey is the key of a Parquet file's metadata that holds Formats by column name, as JSON.
const FormatsKey = "gorun.formats"

// A Spelling holds a column's decimal mark, unit and date order, which are needed to parse otherwise ambiguous
// cells. The zero value reads the point in 1.234 as a decimal point, and 01.02.2024 as 1 February. It rejects
// "1,234", "01/02/2024" and numbers with units.
type Spelling struct {
	// Decimal is the column's decimal mark, if that is needed to interpret commas. It is "." if commas separate
	// thousands, and "," if they are the decimal mark.
	Decimal string `json:"decimal,omitempty"`
	// Grouped is set if points separate thousands, in a column with decimal commas.
	Grouped bool   `json:"grouped,omitempty"`
	Unit    string `json:"unit,omitempty"`
	// Order is the order of day, month and year: "dmy", "mdy" or "ymd". It applies to dates written with dots, such
	// as 01.02.2024, only if Dots is set.
	Order string `json:"date_order,omitempty"`
	Dots  bool   `json:"dots,omitempty"`
}

// String describes a column, such as "numbers in $" or "dates (day/month/year)".
func (f Format) String() string {
	s := f.Kind.Plural()
	if f.Unit != "" {
		s += " in " + f.Unit
	}
	switch {
	case f.Order != "":
		s += " (" + orderNames[f.Order] + ")"
	case f.Grouped:
		s += " (1.234,5)"
	case f.Decimal == ",":
		s += " (decimal comma)"
	case f.Decimal == ".":
		s += " (1,234.5)"
	}
	return s
}

// Errors from Format.Value, to which callers add their own remedy.
var (
	ErrKind      = errors.New("the cell is of another kind")
	ErrAmbiguous = errors.New("ambiguous number")
	ErrOrder     = errors.New("ambiguous date")
)

// cellError is an error about a cell that matches ErrAmbiguous or ErrOrder with errors.Is.
type cellError struct {
	error
	is error
}

func (r cellError) Is(target error) bool { return target == r.is }

// WithFlags adds a hint to an error about an ambiguous number or date. The hint names the command-line flag of
// gorun learn and gorun predict that resolves the ambiguity. Other errors are unchanged.
func WithFlags(err error) error {
	switch {
	case errors.Is(err, ErrAmbiguous):
		return fmt.Errorf("%w, or pass --decimal point or --decimal comma", err)
	case errors.Is(err, ErrOrder):
		return fmt.Errorf("%w, or pass --date-order dmy, mdy or ymd", err)
	}
	return err
}

// Advice returns a hint to append to an error message when a column of dates or times (kind k) contains a plain
// number (field). The hint explains how to export the column correctly. Advice returns "" for other fields and
// kinds.
func (k Kind) Advice(field string) string {
	switch v, _, number := Float(field); {
	case !number || k != Date && k != Time && k != Clock:
		return ""
	case k == Clock:
		return "; if it counts seconds, or is a spreadsheet's fraction of a day, format the column as times before saving it"
	case math.Abs(float64(v)) >= 1e8:
		return `; if it counts seconds or milliseconds since 1970, save dates as text, as pandas does with to_json(date_format="iso")`
	}
	return "; if it is a spreadsheet's serial date, format the column as dates before saving it"
}

// Plain reports whether a column of this format can be parsed with the fast function [Float], whose values are then
// correct for all cells that it accepts. That holds for numeric columns without thousands separators.
func (f Format) Plain() bool { return f.Kind == Number && f.Decimal != "." && !f.Grouped }

// Read parses a cell of a column in format f. It returns the value, which is NaN if the cell is missing, and the
// flags that describe how the cell is written.
func (f Format) Read(field string) (float32, Signs, error) {
	if f == (Format{}) {
		if v, signs, ok := Float(field); ok && signs&CommaOrThousands == 0 {
			return v, signs, nil
		}
	}
	c := Parse(field)
	v, err := f.Value(c)
	return v, c.Signs, err
}

// Value converts a parsed cell to a number, in a column of format f. It returns NaN for a missing value, and NaN
// with ErrKind for a cell of another kind. With any other error, the value is one of the possible interpretations.
func (f Format) Value(c Cell) (float32, error) {
	switch {
	case c.Kind == None:
		return float32(math.NaN()), nil
	case c.Kind == Number && f.Kind == Number:
		return f.number(c)
	case (c.Kind == Date || c.Kind == Time) && (f.Kind == Date || f.Kind == Time):
		seconds, err := f.moment(c)
		return f.Kind.scale(seconds), err
	case c.Kind == f.Kind:
		return float32(c.seconds[0]), nil
	case c.Kind == Number && (f.Kind == Date || f.Kind == Time) && c.Signs&Undated == 0:
		seconds, _ := compactDate(c.plain)
		return f.Kind.scale(seconds), nil
	case c.Kind == Number && f.Kind == Boolean && c.Unit == "" && c.Signs&(PointOrThousands|CommaOrThousands) == 0:
		if v := c.Float(); v == 0 || v == 1 {
			return v, nil
		}
	}
	return float32(math.NaN()), ErrKind
}

// scale converts seconds since 1970 to a cell's numeric value: days if k is Date, and otherwise seconds.
func (k Kind) scale(seconds float64) float32 {
	if k == Date {
		seconds /= 24 * 60 * 60
	}
	return float32(seconds)
}
