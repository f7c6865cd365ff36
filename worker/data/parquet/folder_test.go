package parquet

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheFilesOfAFolderAreOneTable(t *testing.T) {
	dir := t.TempDir()
	if _, err := Open(dir); err == nil || !strings.Contains(err.Error(), "is a directory without rows") {
		t.Errorf("an empty folder: %v", err)
	}
	for name, rows := range map[string][][]any{"a": {{1.0, "dog"}}, "b": nil, "c": {{2.0, "cat"}}, ".draft": {{3.0, "ant"}}} {
		var file bytes.Buffer
		w, err := NewWriter(&file, []Column{{"x", 0.0}, {"kind", ""}})
		for _, row := range rows {
			err = errors.Join(err, w.Write(row))
		}
		if err = errors.Join(err, w.Close(), os.WriteFile(filepath.Join(dir, name+".parquet"), file.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	table, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	x, err := table.Numbers("x")
	kinds, other := table.Classes("kind")
	if err != nil || other != nil {
		t.Fatal(err, other)
	}
	if got := fmt.Sprint(x.Values, kinds.Len(), kinds.Names); got != "[1 2] 2 [cat dog]" {
		t.Errorf("got %s", got)
	}
}
