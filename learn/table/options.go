package table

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

	pieceBytes int64 // for tests
}
