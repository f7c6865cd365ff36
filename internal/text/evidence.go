package text

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Evidence records the notations that occur in a column, such as decimal commas or currency symbols. It keeps the
// earliest cell in the files for each combination of notation flags ([Signs]) and unit. It does not depend on the
// order in which cells are added.
type Evidence []Example

// An Example is a cell that illustrates one way in which a column's values are written, with its position in the
// files.
type Example struct {
	File, Line int
	Text       string
	Signs      Signs
	Unit       string `json:",omitempty"`
}

// mostExamples limits the size of a column's Evidence. Only a column with many units reaches it.
const mostExamples = 256

func (x Example) compare(y Example) int {
	return cmp.Or(cmp.Compare(x.File, y.File), cmp.Compare(x.Line, y.Line))
}

// See records the notation of cell c, such as its decimal mark and unit. file and line give the cell's position.
// See does not retain the cell's memory.
func (e *Evidence) See(c Cell, file, line int) {
	if c.Signs != 0 {
		e.Add(Example{file, line, c.field, c.Signs, c.Unit})
	}
}

// Add records the example x, which may come from another Evidence. It does nothing if an earlier cell with the same
// notation flags and unit is already recorded. It adds no new combinations once there are mostExamples of them.
func (e *Evidence) Add(x Example) {
	at := slices.IndexFunc(*e, func(y Example) bool { return x.Signs == y.Signs && x.Unit == y.Unit })
	if at >= 0 && (*e)[at].compare(x) <= 0 || at < 0 && len(*e) == mostExamples {
		return
	}
	x.Text, x.Unit = strings.Clone(x.Text), strings.Clone(x.Unit)
	if at >= 0 {
		(*e)[at] = x
	} else {
		*e = append(*e, x)
	}
}

// Signs returns the union of the notation flags of the column's cells.
func (e Evidence) Signs() (all Signs) {
	for _, x := range e {
		all |= x.Signs
	}
	return all
}

// Units returns the distinct units in the column, such as $ or kg, in order of first occurrence.
func (e Evidence) Units() (units []string) {
	for _, x := range e.sorted() {
		if x.Unit != "" && !slices.Contains(units, x.Unit) {
			units = append(units, x.Unit)
		}
	}
	return units
}

func (e Evidence) sorted() []Example { return slices.SortedFunc(slices.Values(e), Example.compare) }

// First returns the earliest example that has any of the given notation flags, or the zero Example if there is
// none.
func (e Evidence) First(signs Signs) Example {
	for _, x := range e.sorted() {
		if x.Signs&signs != 0 {
			return x
		}
	}
	return Example{}
}

// Check returns the earliest example that format f cannot parse, and the error. It ignores cells of a different
// kind (ErrKind).
func (e Evidence) Check(f Format) (Example, error) {
	for _, x := range e.sorted() {
		if _, _, err := f.Read(x.Text); err != nil && err != ErrKind {
			return x, err
		}
	}
	return Example{}, nil
}

// Conventions holds the decimal mark and date order that the user specified for all columns. They override what the
// cells suggest.
type Conventions struct {
	Decimal   string // "point" or "comma"
	DateOrder string // one of Orders
}

// Check returns an error if c's decimal mark or date order is invalid. The error names the command-line flag that
// sets it.
func (c Conventions) Check() error {
	if c.Decimal != "" && c.Decimal != "point" && c.Decimal != "comma" {
		return fmt.Errorf("--decimal %.40q: want point or comma", c.Decimal)
	}
	if c.DateOrder != "" && !slices.Contains(Orders, c.DateOrder) {
		return fmt.Errorf("--date-order %.40q: want dmy, mdy or ymd", c.DateOrder)
	}
	return nil
}

// Settle determines the decimal mark and date order of each column of a file. formats holds the formats known from
// training. It uses, in order of precedence, the user's settings (given), the column's own cells, the format from
// training, and the decimal mark of the other columns. Evidence.Check rejects cells that remain ambiguous.
//
// assumptions has one entry per column. It is a sentence for the user if the column's format is likely but not
// certain, and is otherwise empty.
func Settle(formats []Format, columns []Evidence, given Conventions) (settled []Format, assumptions []string) {
	var all, foreign Signs // foreign: of columns whose mark is not the known one
	for k, e := range columns {
		s := e.Signs()
		all |= s
		if formats[k].Kind == Number && (s&Comma != 0) != (formats[k].Decimal == ",") && s&(Point|Comma) != 0 {
			foreign |= s
		}
	}
	settled, assumptions = slices.Clone(formats), make([]string, len(formats))
	for k, e := range columns {
		switch f := &settled[k]; {
		case f.Kind == Number && given.Decimal == "point":
			f.Decimal, f.Grouped = ".", false
		case f.Kind == Number && given.Decimal == "comma":
			f.Decimal, f.Grouped = ",", true
		case f.Kind == Number:
			assumptions[k] = f.settleMark(e, all, foreign)
		case f.Kind != Date && f.Kind != Time:
		case given.DateOrder != "":
			f.Order, f.Dots = given.DateOrder, true
		default:
			assumptions[k] = f.settleOrder(e)
		}
	}
	return settled, assumptions
}

// settleMark sets a numeric column's decimal mark from the notations seen in it (e). The other two arguments are
// unions of notation flags: over all columns of the file (all), and over the columns whose decimal mark differs
// from the one seen in training (foreign). It returns a note for the user if it had to guess.
func (f *Format) settleMark(e Evidence, all, foreign Signs) (assumption string) {
	s := e.Signs()
	english := slices.ContainsFunc(e.Units(), PointCurrency)
	marks := s
	if s&(Point|Comma) == 0 && s&(PointOrThousands|CommaOrThousands) != 0 {
		if marks = foreign; marks&Comma != 0 && f.Decimal == "" {
			marks &^= Point
		} else if marks&Comma != 0 && marks&Point != 0 {
			marks = 0
		}
	}
	switch marks & (Point | Comma) {
	case Point | Comma:
		f.Decimal, f.Grouped = ".", false
	case Point:
		f.Grouped = false
		if marks&Grouped != 0 || english {
			f.Decimal = "."
		} else if f.Decimal == "," {
			f.Decimal = ""
		}
	case Comma:
		if s&Comma != 0 || all&Point == 0 {
			f.Decimal, f.Grouped = ",", f.Grouped || marks&Grouped != 0
		} else if s&CommaOrThousands == 0 { // the file has both marks, so 1.234 stays open
			f.Decimal, f.Grouped = ",", false
		}
	}
	switch open := f.Decimal == "" && s&CommaOrThousands != 0 && all&Comma == 0; {
	case open && (english || all&Grouped != 0):
		f.Decimal = "."
	case open && all&Point != 0:
		f.Decimal = "."
		return fmt.Sprintf("%.40q is read as thousands, because other numbers have decimal points: --decimal sets the mark", e.First(CommaOrThousands).Text)
	case f.Decimal == "," && !f.Grouped && s&PointOrThousands != 0 && all&Comma != 0 && all&Point == 0:
		f.Grouped = true
		return fmt.Sprintf("%.40q is read as thousands, because other numbers have decimal commas: --decimal sets the mark", e.First(PointOrThousands).Text)
	}
	return ""
}

// settleOrder sets a date column's order of day, month and year from its evidence e. It returns a note for the user
// if it had to guess.
func (f *Format) settleOrder(e Evidence) (assumption string) {
	s := e.Signs()
	marks := s & (Dotted | Slashed | Dashed)
	var fits []string
	for i, order := range Orders {
		if s&(NotDMY<<i) == 0 {
			fits = append(fits, order)
		}
	}
	switch {
	case marks == 0:
	case len(fits) == 0: // the first date that excludes an order decides which ones are refused
		f.Order, f.Dots = cmp.Or(f.Order, "dmy"), true
		if e.First(NotDMY).Text == e.First(NotDMY|NotMDY).Text {
			f.Order = "mdy"
		}
	case len(fits) == 1:
		f.Order, f.Dots = fits[0], f.Dots && f.Order == fits[0] || marks&Dotted != 0
	case slices.Contains(fits, f.Order) && (marks != Dotted || f.Dots):
		f.Dots = f.Dots || marks&Dotted != 0
	case marks == Dotted && fits[0] == "dmy":
		f.Order, f.Dots = "dmy", true
	case marks == Slashed && slices.Equal(fits, []string{"dmy", "ymd"}):
		f.Order, f.Dots = "dmy", false
		return fmt.Sprintf("%.40q is read as day/month/year: if the year comes first, pass --date-order ymd", e.First(NotMDY).Text)
	default:
		f.Order, f.Dots = "", false
	}
	return ""
}
