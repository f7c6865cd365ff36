package pictures

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoadRefuses(t *testing.T) {
	dir := t.TempDir()
	file := func(name string, data ...byte) File {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return File{Path: path}
	}
	images := file("images", 0, 0, 8, 3, 0, 0, 0, 2, 0, 0, 0, 2, 0, 0, 0, 1, 1, 2, 3, 4)
	wide := file("wide", 0, 0, 8, 3, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0, 1, 1, 2, 3, 4, 5, 6)
	labels := file("labels", 0, 0, 8, 1, 0, 0, 0, 2, 7, 9)
	few := file("few", 0, 0, 8, 1, 0, 0, 0, 1, 7)
	big := file("big", 0, 0, 8, 1, 0, 0, 0, 2, 7, 10)
	for name, c := range map[string]struct {
		files Files
		want  string
	}{
		"missing":   {Files{File{Path: filepath.Join(dir, "none")}, labels, images, labels}, "none: no such file"},
		"few":       {Files{images, few, images, labels}, "few: has uint8 of shape [1], want uint8 of shape [2]"},
		"label":     {Files{images, labels, images, big}, "big: label 1 is 10, want 0 to 9"},
		"swapped":   {Files{labels, images, images, labels}, "labels: has uint8 of shape [2], want images"},
		"pixels":    {Files{images, labels, wide, labels}, "wide: images have 3 × 1 pixels, but those in " + images.Path + " have 2 × 1"},
		"digest":    {Files{File{images.Path, strings.Repeat("0", 64)}, labels, images, labels}, "the file is corrupt"},
		"not given": {Files{images, labels, images, File{}}, "nowhere"},
		"as it was": {Files{images, labels, images, labels}, ""},
	} {
		_, _, err := c.files.Load(Source{Folder: func() (string, error) { return "", errors.New("nowhere") }})
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
