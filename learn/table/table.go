// Package table gives each rank its share of a table's rows, as blocks of float32.
//
// Where blocks begin follows from the data alone, never from the ranks. A learner that adds up
// the results of blocks without rounding therefore gets the same bits on any number of ranks.
//
//	files ── Open ──┐            ┌─ Share ─────────── this rank's blocks
//	                ├── Table ───┼─ Map, Split ────── other tables
//	memory ── Of ───┘            └─ Bins, Binned ──── a byte a value, for trees
package table

import (
	"crypto/sha256"
	"fmt"

	"github.com/gorun-ml/gorun/internal/text"
)

// Kind is what the numbers of a column stand for.
type Kind string

// The kinds of columns. One of categories has the zero Kind too.
const (
	Number  Kind = ""
	Boolean Kind = "boolean" // false is 0, true is 1
	Date    Kind = "date"    // days since 1970
	Time    Kind = "time"    // seconds since 1970, in UTC
	Clock   Kind = "clock"   // a time of day, in seconds since midnight
)

// Column describes a feature or the target.
type Column struct {
	Name       string
	Categories []string // nil for numbers; sorted; a cell holds the index
	Kind       Kind
	Missing    int     // rows without a value
	Min, Max   float32 // of the values that are there; 0 if there is none

	Spelling text.Spelling // of its numbers or dates in the files
	Infinite bool          // an infinite value is read as the largest float32
}

// BlockRows is how many rows a block has at most, unless it needs more to keep a group whole.
const BlockRows = 1024

// Block is consecutive rows. Its slices are for reading only.
type Block struct {
	First int // number of its first row in the whole table, from 0
	Rows  int

	Dense []float32 // row after row; NaN is missing

	// Where the table is sparse, row i has Values[Starts[i]:Starts[i+1]] in the columns that Index
	// lists, in ascending order. Starts[0] is 0. A value that is absent is 0.
	Starts, Index []int32
	Values        []float32

	Target []float32 // a number, or a class's index; nil without a target
	Weight []float32 // nil where all are 1
	Group  []int32   // rows of a ranking group are adjacent, and in one block; nil without groups
}

// Table is rows with the same columns. Every rank has its description, and reads only its share.
type Table struct {
	id      string
	columns []Column
	target  *Column
	sparse  bool
	groups  []int32 // how many rows each has
	leftOut []string
	skipped int

	firsts []int             // the first row of each block, and then the number of rows; blocks may be empty
	parts  []int             // the first block of each part, and then their number; a part is made and cached whole
	cache  *cache            // nil where the table is in memory
	files  *source           // nil where it comes from no files
	origin func(row int) int // nil where no Split has numbered the rows anew

	// load returns the blocks of a part. It may be called concurrently.
	load func(part int) ([]Block, error)
}

// Rows is the number of rows on all ranks together.
func (t *Table) Rows() int { return t.firsts[len(t.firsts)-1] }

// Columns are the features, without target, weight and group. They are for reading only.
func (t *Table) Columns() []Column { return t.columns }

// Sparse says whether blocks have Starts, Index and Values in place of Dense.
func (t *Table) Sparse() bool { return t.sparse }

// Target is the column that is to be predicted. Its Categories are the classes, and nil for regression.
func (t *Table) Target() (c Column, ok bool) {
	if t.target == nil {
		return Column{}, false
	}
	return *t.target, true
}

// Groups is the number of ranking groups; 0 where rows have none.
func (t *Table) Groups() int { return len(t.groups) }

// Omitted returns the columns of the files that Open has left out because they are empty or hold names,
// and the number of rows that it has skipped for lack of a target.
func (t *Table) Omitted() (columns []string, rows int) { return t.leftOut, t.skipped }

// ID is a digest of the table's content, alike on all ranks.
func (t *Table) ID() string { return t.id }

// Close gives back the memory that blocks take. Their files stay for later generations, until the job ends.
func (t *Table) Close() error {
	if t.cache != nil {
		t.files.rest()
		t.cache.forget(t.id)
	}
	return nil
}

// digest is a short name for what the values say.
func digest(values ...any) string {
	h := sha256.New()
	for _, v := range values {
		fmt.Fprintf(h, "%#v\n", v)
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:12])
}
