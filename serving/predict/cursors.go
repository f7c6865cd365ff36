package predict

import (
	"fmt"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// cursors is a pool of cursors over the same columns of a Parquet file, shared by several goroutines. A cursor is
// reused from where it stopped, because seeking to a row costs as much as reading its row group up to that row.
type cursors struct {
	chosen []choice

	mu   sync.Mutex
	idle []cursor // sorted by row
}

// A choice selects a leaf column of a Parquet file, and whether to read it as text or as numbers.
type choice struct {
	leaf     int
	texts    bool
	declared bool // use the type in the Arrow schema rather than the stored type
}

type cursor struct {
	*parquet.Cursor
	row int // the next row to read
}

// read reads rows [lo, hi) of the Parquet file at path and passes the cursor that holds them to the callback. name
// is the file's name in errors.
func (cs *cursors) read(name, path string, lo, hi int, do func(*parquet.Cursor) error) error {
	c, err := cs.before(path, lo)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for c.row < hi && err == nil {
		rows := hi - lo
		if c.row < lo {
			rows = min(lo-c.row, max(rows, 32))
		}
		var n int
		if n, err = c.Read(rows); err == nil && n < rows {
			err = fmt.Errorf("ends before row %d: it changed while being read", hi)
		}
		c.row += rows
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	} else {
		err = do(c.Cursor)
	}
	if err != nil || hi == c.Rows {
		c.Close() // read-only
		return err
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.idle = slices.Insert(cs.idle, cs.upTo(hi), c)
	return nil
}

// release closes the pool's idle Parquet cursors.
func (cs *cursors) release() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.idle {
		c.Close() // read-only
	}
	cs.idle = nil
}

// upTo returns the number of idle cursors that are positioned at or before row.
func (cs *cursors) upTo(row int) int {
	n, _ := slices.BinarySearchFunc(cs.idle, row+1, func(c cursor, row int) int { return c.row - row })
	return n
}

// before takes from the pool the idle cursor that is closest to row without being past it. If there is none, it
// opens a new cursor on the Parquet file at path and seeks to row.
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
			err = fmt.Errorf("has %d columns: it changed while being read", len(c.Leaves))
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
