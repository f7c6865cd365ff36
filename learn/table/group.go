package table

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// grouping detects the boundaries between ranking groups (queries) while one piece of a file is read.
type grouping struct {
	key      string
	number   int32
	seen     map[string]bool
	skipping bool // skipping the first group, which belongs to the previous piece
	ending   bool // the current group contains the first row of the next piece
}

// next takes the next row's ranking group key (query ID) and reports whether the row begins a new group. The
// argument beyond is true if the row lies past the end of the file range being read. Reading continues there until
// the current group is complete, and then next returns io.EOF.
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

// heads holds the key and the first line number of each ranking group in one piece of a file.
type heads struct {
	Keys  [][]byte
	Lines []int
}

// apart returns an error if the same ranking group occurs in two pieces of the input, which means that its rows are
// not contiguous. The reader of a single piece cannot detect this. all holds the group keys of each piece.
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
