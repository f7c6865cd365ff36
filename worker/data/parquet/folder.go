package parquet

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/worker/data"
)

// openFolder opens the files of a directory, sorted by name. Like Spark and Arrow, it skips files whose names begin
// with a dot or an underscore.
func (t *Table) openFolder() error {
	entries, err := os.ReadDir(t.local)
	if err != nil {
		return t.fail(err)
	}
	for _, e := range entries {
		if name := e.Name(); e.IsDir() || filepath.Ext(name) != ".parquet" || strings.ContainsAny(name[:1], "._") {
			continue
		}
		part, err := Open(filepath.Join(t.local, e.Name()))
		if errors.Is(err, errNoRows) {
			continue
		}
		if err != nil {
			return err
		}
		if t.parts == nil {
			t.names = part.names
		}
		t.parts = append(t.parts, part)
	}
	if t.parts == nil {
		return t.fail(errors.New("is a directory without rows: it must contain .parquet files"))
	}
	return nil
}

// joined reads numeric columns from all files of a directory and concatenates their rows.
func (t *Table) joined(names []string, gaps bool) (all *data.Numbers, err error) {
	for _, part := range t.parts {
		n, err := part.numbers(names, gaps)
		switch {
		case err != nil:
			return nil, err
		case all == nil:
			all = n
		case n.Each != all.Each:
			return nil, part.fail(fmt.Errorf("has %d values per row, but the files before it have %d", n.Each, all.Each))
		default:
			all.Values = append(all.Values, n.Values...)
		}
	}
	return all, nil
}
