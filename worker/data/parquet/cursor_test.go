package parquet

import (
	"os"
	"path/filepath"
	"testing"
)

func FuzzCursor(f *testing.F) {
	seeds, _ := filepath.Glob("testdata/*.parquet")
	if pattern, ok := fixture("outside/*"); ok {
		more, _ := filepath.Glob(pattern)
		seeds = append(seeds, more...)
	}
	for _, path := range seeds {
		content, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(content, false)
		f.Add(content, true)
	}
	f.Fuzz(func(t *testing.T, content []byte, texts bool) {
		path := filepath.Join(t.TempDir(), "a.parquet")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := OpenCursor(path)
		if err != nil {
			return
		}
		defer c.Close()
		for i, leaf := range c.Leaves {
			k, err := c.Select(i, texts)
			if err != nil || c.Seek(1) != nil {
				return
			}
			rows, err := c.Read(5)
			if err != nil {
				return
			}
			if texts && len(c.Texts(k)) != rows || !texts && len(c.Numbers(k)) != rows*max(leaf.List, 1) {
				t.Errorf("column %q has not the values of %d rows", leaf.Name, rows)
			}
		}
	})
}
