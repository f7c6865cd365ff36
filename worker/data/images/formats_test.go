package images

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/data"
)

// pillowFile is an image file with its pixels as Pillow shows them, written by scripts/fixtures/images.py.
type pillowFile struct {
	Name          string
	File          []byte
	Width, Height int
	Pixels        []float32
}

func pillowFiles(t testing.TB) (files []pillowFile) {
	t.Helper()
	text, err := os.ReadFile("testdata/pillow.json")
	if err == nil {
		err = json.Unmarshal(text, &files)
	}
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestFormatsAndOrientationsAreReadAsPillowShowsThem(t *testing.T) {
	for _, c := range pillowFiles(t) {
		dir := t.TempDir()
		put(t, filepath.Join(dir, "class", c.Name), c.File)
		got := make([]float32, len(c.Pixels))
		f, err := Open(dir, Options{Width: c.Width, Height: c.Height})
		if err == nil {
			err = f.Pixels().Read(0, got)
		}
		const rounding = 2 // of the lossy formats' decoders
		if err != nil || !slices.EqualFunc(got, c.Pixels, func(a, b float32) bool { return approx.Equal(a, b, rounding) }) {
			t.Errorf("%s is %v (%v), want %v", c.Name, got, err, c.Pixels)
		}
	}
}

func TestCutMetadataIsTakenForUpright(t *testing.T) {
	for _, c := range pillowFiles(t) {
		_, format, _ := decode(c.File)
		whole := orientationOf(c.File, format)
		for n := range c.File {
			if got := orientationOf(c.File[:n:n], format); got != whole && got != (orientation{}) {
				t.Errorf("the first %d bytes of %s have the orientation %+v", n, c.Name, got)
			}
		}
	}
}

func TestSubfoldersAreReadAndOtherFilesCounted(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	for _, name := range []string{"a/1.JFIF", "a/may/deep/2.png", "a/z.png", "a/3.heic", "a/may/4\n.avif", "a/Thumbs.db", "a/.git/5.png", "6.png", "a/y.txt"} {
		put(t, filepath.Join(dir, name), nil)
	}
	put(t, filepath.Join(elsewhere, "7.png"), nil)
	for link, target := range map[string]string{"b": elsewhere, "a/may/up": "..", "a/root": dir} {
		if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	var said strings.Builder
	f, err := open(dir, Options{Width: 1, Height: 1}, &said)
	if err != nil {
		t.Fatal(err)
	}
	got := strings.ReplaceAll(strings.Join(f.Files, " "), dir+"/", "")
	if want := "a/1.JFIF a/may/deep/2.png a/z.png b/7.png"; got != want || !slices.Equal(f.Classes.Values, []float32{0, 0, 0, 1}) {
		t.Errorf("the files are %s of the classes %v, want %s", got, f.Classes.Values, want)
	}
	if want := `skipped 4 of 8 files ("6.png", "a/3.heic", "a/may/4\n.avif", …)`; !strings.Contains(said.String(), want) || strings.Count(said.String(), "\n") != 1 {
		t.Errorf("the warning is %q, want one line with %s", said.String(), want)
	}
}

func TestAMissingFileIsBadInput(t *testing.T) {
	err := read(nil, data.Image{}, filepath.Join(t.TempDir(), "gone.png"))
	if _, final := err.(badFile); !final {
		t.Errorf("%v would restart the rank", err)
	}
}
