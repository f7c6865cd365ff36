package table

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// Task says what the target is.
type Task int

// The tasks.
const (
	// Guess takes texts, booleans, and up to 32 different whole numbers for classes. A ranking's
	// target is numbers.
	Guess Task = iota
	Classes
	Numbers
	// NoTarget leaves the target out, also the labels of a libsvm file.
	NoTarget
)

// MostCategories is how many different texts a column may have.
const MostCategories = 1 << 16

// Options say which columns of the files are what.
type Options struct {
	Target string // the column to predict; a libsvm file's labels need no name
	Weight string // a column of numbers from 0 on
	Group  string // a column whose value is the same in the adjacent rows of a ranking group
	Task   Task

	Columns    []string // the features, in this order; all others if there is none
	Ignore     []string // no features
	Categories []string // read as categories, although they are numbers or have hardly a value twice
	Naming     string   // names the rows: it stays, although its texts have hardly a value twice

	// Like is the table that this one validates. It decides on the columns, categories and classes.
	Like *Table

	Encoding string   // of a text, such as windows-1252, where it isn't found out
	Comma    rune     // between the fields of a text; 0 for the one that it has
	Names    []string // of the columns, where a text has no header

	// Decimal is "point" or "comma", where a column's numbers leave the decimal mark open, as 1,234 does.
	Decimal string
	// DateOrder is "dmy", "mdy" or "ymd", where a column's dates leave the order open, as 01/02/2024 does.
	DateOrder string
	// SkipMissingTarget leaves out the rows that have no target, which are an error otherwise.
	SkipMissingTarget bool
	// Infinite reads an infinite feature as the largest float32, which suits trees. It is an error otherwise.
	Infinite bool

	pieceBytes int64 // for tests
}

func (o *Options) conventions() text.Conventions {
	return text.Conventions{Decimal: o.Decimal, DateOrder: o.DateOrder}
}

// optionsKey spells options for the name under which a checkpoint keeps their table.
type optionsKey Options

// alwaysKeyed are the fields that every release has in that name.
const alwaysKeyed = " Target Weight Group Task Columns Ignore Categories Naming Like Encoding Comma Names pieceBytes "

// GoString is what %#v makes of Options, without the other fields where they are zero, so that stored
// checkpoints resume. Infinite changes no table that could be read without it.
func (o optionsKey) GoString() string {
	o.Infinite = false
	var parts []string
	for f, v := range reflect.ValueOf(o).Fields() {
		if !v.IsZero() || strings.Contains(alwaysKeyed, " "+f.Name+" ") {
			parts = append(parts, fmt.Sprintf("%s:%#v", f.Name, v))
		}
	}
	return "table.Options{" + strings.Join(parts, ", ") + "}"
}
