package table

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// A Task specifies whether the target column is read as classes (classification) or as numbers (regression).
type Task int

// The ways to interpret the target column.
const (
	// Guess treats the target as classes if it holds strings, booleans or at most 32 distinct integers. With groups,
	// only strings are classes, because numbers may be grades for ranking. Classes and Numbers force classification and regression.
	Guess Task = iota
	Classes
	Numbers
	// NoTarget ignores the target, including the labels of a libsvm file.
	NoTarget
)

// MostCategories is the maximum number of distinct strings in a categorical column.
const MostCategories = 1 << 16

// Options specifies the roles of the columns and how the files are parsed.
type Options struct {
	Target string // the column to predict; a libsvm file's labels need no name
	Weight string // column of non-negative row weights
	Group  string // column of IDs whose rows stay together in splits and in ranking; they must be adjacent
	Task   Task

	Columns    []string // the features, in this order; if empty, all remaining columns
	Ignore     []string // columns to exclude from the features
	Categories []string // columns to read as categorical, even if they are numeric or almost all unique
	Naming     string   // column of row IDs, which is kept even though its strings are almost all unique

	// Like, if set, is the training table that this table validates. It determines the columns, categories and
	// classes.
	Like *Table

	Encoding string   // text encoding, such as windows-1252; empty to detect it
	Comma    rune     // field delimiter; 0 to detect it
	Names    []string // column names for a text file without a header

	// Decimal is "point" or "comma". It sets the decimal mark for columns where it is ambiguous, as in 1,234.
	Decimal string
	// DateOrder is "dmy", "mdy" or "ymd". It sets the order for columns where it is ambiguous, as in 01/02/2024.
	DateOrder string
	// SkipMissingTarget drops rows with a missing target, which are otherwise an error.
	SkipMissingTarget bool
	// Infinite reads an infinite feature value as the largest float32, which suits trees. Otherwise it is an error.
	Infinite bool

	pieceBytes int64 // for tests
}

func (o *Options) conventions() text.Conventions {
	return text.Conventions{Decimal: o.Decimal, DateOrder: o.DateOrder}
}

// optionsKey formats Options for the key under which a checkpoint stores the table.
type optionsKey Options

// alwaysKeyed lists the fields of Options that are part of a table's checkpoint key (see optionsKey) even when they
// are zero. Every gorun release includes these fields, so omitting one would change the keys of existing
// checkpoints.
const alwaysKeyed = " Target Weight Group Task Columns Ignore Categories Naming Like Encoding Comma Names pieceBytes "

// GoString formats the options like %#v, for use in a checkpoint key. It omits zero fields that are not in
// alwaysKeyed, so that adding an option does not keep existing checkpoints from resuming. It always omits
// Options.Infinite, which only makes a table readable that would otherwise be rejected.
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
