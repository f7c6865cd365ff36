package table

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// grouping tracks the ranking groups while a piece is read.
type grouping struct {
	key      string
	number   int32
	seen     map[string]bool
	skipping bool // skipping the first group, which belongs to the previous piece
	ending   bool // the current group contains the first row of the next piece
}

// next takes a row's group key and reports whether it begins a new group. It returns io.EOF at the end of the
// piece.
func (g *grouping) next(key string, beyond bool) (begins bool, err error) {
	if text.NoClass(key) {
		return false, errors.New("has no group: fill it in, or remove the row")
	}
	if begins = key != g.key; begins {
		if g.ending {
			return false, io.EOF
		}
		if g.seen[key] {
			return false, errNotContiguous(key)
		}
		if g.seen == nil {
			g.seen = map[string]bool{}
		} else {
			g.skipping = false
		}
		g.key = strings.Clone(key)
		g.seen[g.key] = true
		if !g.skipping {
			g.number++
		}
	}
	g.ending = beyond
	if beyond && g.skipping {
		return false, io.EOF
	}
	return begins, nil
}

func errNotContiguous(key string) error {
	return fmt.Errorf("the group %q is not contiguous: sort the rows by this column", short(key))
}

// heads are the first rows of a piece's groups.
type heads struct {
	Keys  [][]byte
	Lines []int
}

// apart returns an error if a group occurs in two pieces, which neither piece can detect alone. all holds the heads
// of each piece.
func (src *source) apart(column string, all []heads) error {
	fileOf := map[string]int{}
	for i, h := range all {
		here := src.pieces[i].File
		for k, key := range h.Keys {
			there, seen := fileOf[string(key)]
			if !seen {
				fileOf[string(key)] = here
				continue
			}
			err := errNotContiguous(string(key))
			if there != here {
				err = fmt.Errorf("the group %q is in %s too: put its rows in one file, or give different groups different names", short(string(key)), src.files[there].name)
			}
			return src.files[here].cell(&cellError{place{File: here, Line: h.Lines[k]}, column, err})
		}
	}
	return nil
}
