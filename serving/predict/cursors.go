package predict

import (
	"fmt"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// cursors read the same columns of a Parquet file for several goroutines. A cursor goes on from its last
// part, because to seek a row takes as long as to read its row group up to there.
type cursors struct {
	chosen []choice

	mu   sync.Mutex
	idle []cursor // by their rows
}

// choice is a leaf that is read, as texts or as numbers.
type choice struct {
	leaf     int
	texts    bool
	declared bool // as in Arrow's schema, not as stored
}

type cursor struct {
	*parquet.Cursor
	row int // the next one
}

// read calls do with a cursor that has just read the rows from lo to before hi. Errors call the file name.
func (cs *cursors) read(name, path string, lo, hi int, do func(*parquet.Cursor) error) error {
	c, err := cs.before(path, lo)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for c.row < hi && err == nil {
		rows := hi - lo
		if c.row < lo {
			rows = min(lo-c.row, PartRows)
		}
		var n int
		if n, err = c.Read(rows); err == nil && n < rows {
			err = fmt.Errorf("ends before row %d: it was changed meanwhile", hi)
		}
		c.row += rows
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	} else {
		err = do(c.Cursor)
	}
	if err != nil || hi == c.Rows {
		c.Close() // it has only read
		return err
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.idle = slices.Insert(cs.idle, cs.upTo(hi), c)
	return nil
}

// release closes the idle cursors.
func (cs *cursors) release() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.idle {
		c.Close() // it has only read
	}
	cs.idle = nil
}

// upTo counts the idle cursors that are not beyond a row.
func (cs *cursors) upTo(row int) int {
	n, _ := slices.BinarySearchFunc(cs.idle, row+1, func(c cursor, row int) int { return c.row - row })
	return n
}

// before is the idle cursor that stands nearest before a row, or a new one at it.
func (cs *cursors) before(path string, row int) (c cursor, err error) {
	cs.mu.Lock()
	if n := cs.upTo(row); n > 0 {
		c = cs.idle[n-1]
		cs.idle = slices.Delete(cs.idle, n-1, n)
	}
	cs.mu.Unlock()
	if c.Cursor != nil {
		return c, nil
	}
	if c.Cursor, err = parquet.OpenCursor(path); err != nil {
		return c, err
	}
	_, err = c.Declared()
	for _, chosen := range cs.chosen {
		if err == nil && chosen.leaf >= len(c.Leaves) {
			err = fmt.Errorf("has %d columns: it was changed meanwhile", len(c.Leaves))
		}
		if err == nil && chosen.declared {
			_, err = c.SelectDeclared(chosen.leaf, chosen.texts)
		} else if err == nil {
			_, err = c.Select(chosen.leaf, chosen.texts)
		}
	}
	if err == nil {
		c.row, err = row, c.Seek(row)
	}
	if err != nil {
		c.Close()
	}
	return c, err
}
