// Package table reads tabular data and distributes its rows across ranks as blocks of float32. Start with [Open]
// for files or [Of] for data in memory.
//
// Block boundaries depend only on the data, never on the number of ranks. A learner that sums per-block results
// exactly therefore gets bit-identical results on any number of ranks.
//
//	files ── Open ──┐            ┌─ Share ─────────── this rank's blocks
//	                ├── Table ───┼─ Map, Split ────── other tables
//	memory ── Of ───┘            └─ Bins, Binned ──── one byte per value, for trees
package table

import (
	"crypto/sha256"
	"fmt"

	"github.com/gorun-ml/gorun/internal/text"
)

// A Kind is the data type that a column's float32 values represent.
type Kind string

// The column kinds. Categorical columns have no kind of their own: they use Number, the zero Kind.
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
	Categories []string // sorted; a cell holds an index into it; nil for a numeric column
	Kind       Kind
	Missing    int     // number of rows with a missing value
	Min, Max   float32 // range of the non-missing values; 0 if there are none

	Spelling text.Spelling // format of its numbers or dates in the files
	Infinite bool          // an infinite value is read as the largest float32
}

// BlockRows is the maximum number of rows in a block. A block may exceed it to keep a ranking group together.
const BlockRows = 1024

// A Block holds consecutive rows of a table. Its slices must not be modified.
type Block struct {
	First int // zero-based number of the first row in the whole table
	Rows  int

	Dense []float32 // row-major; NaN means missing

	// Starts, Index and Values hold a sparse table in CSR format. Row i has the values
	// Values[Starts[i]:Starts[i+1]], and Index lists their columns in ascending order. Starts[0] is 0. Values that
	// are not stored are 0.
	Starts, Index []int32
	Values        []float32

	Target []float32 // target value or class index; nil without a target
	Weight []float32 // nil if all weights are 1
	Group  []int32   // rows of a ranking group are adjacent, and in one block; nil without groups
}

// A Table is a set of rows distributed across ranks. Every rank has its metadata but reads only its own share of
// the rows.
type Table struct {
	id      string
	columns []Column
	target  *Column
	sparse  bool
	groups  []int32 // row count of each group
	leftOut []string
	skipped int

	firsts []int             // first row of each block, followed by the row count; blocks may be empty
	parts  []int             // first block of each part, followed by the block count; a part is built and cached as a unit
	cache  *cache            // nil for an in-memory table
	files  *source           // nil if the table is not backed by files
	origin func(row int) int // nil unless a Split renumbered the rows

	// load returns the blocks of one part, a run of blocks that is built and cached as a unit. It may be called
	// concurrently.
	load func(part int) ([]Block, error)
}

// Rows returns the total number of rows on all ranks.
func (t *Table) Rows() int { return t.firsts[len(t.firsts)-1] }

// Columns returns the features, excluding the target, weight and group columns. The caller must not modify them.
func (t *Table) Columns() []Column { return t.columns }

// Sparse reports whether blocks use Starts, Index and Values instead of Dense.
func (t *Table) Sparse() bool { return t.sparse }

// Target returns the column to predict, and whether there is one. Its Categories are the classes, or nil for
// regression.
func (t *Table) Target() (c Column, ok bool) {
	if t.target == nil {
		return Column{}, false
	}
	return *t.target, true
}

// Groups returns the number of ranking groups, or 0 if the rows are not grouped.
func (t *Table) Groups() int { return len(t.groups) }

// Omitted returns the columns that Open dropped because they are empty or hold identifiers, and the number of rows
// that it skipped because the target was missing.
func (t *Table) Omitted() (columns []string, rows int) { return t.leftOut, t.skipped }

// ID returns a digest of the table's content. It is the same on all ranks.
func (t *Table) ID() string { return t.id }

// Close releases the memory of the table's blocks. Their cache files remain until the job ends, so that the table
// can be reopened after a failure or resize without parsing it again.
func (t *Table) Close() error {
	if t.cache != nil {
		t.files.closeReaders()
		t.cache.forget(t.id)
	}
	return nil
}

// digest returns a short hash of the values.
func digest(values ...any) string {
	h := sha256.New()
	for _, v := range values {
		fmt.Fprintf(h, "%#v\n", v)
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:12])
}
