package images

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/data"
)

// picture has in each pixel its place.
func picture(width, height int) *image.NRGBA {
	p := image.NewNRGBA(image.Rect(0, 0, width, height))
	for y := range height {
		for x := range width {
			p.SetNRGBA(x, y, color.NRGBA{uint8(x), uint8(y), 100, 255})
		}
	}
	return p
}

func put(t testing.TB, path string, file []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
}

func encoded(t testing.TB, p image.Image) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := png.Encode(&b, p); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestFolder(t *testing.T) {
	dir := t.TempDir()
	put(t, filepath.Join(dir, "dog", "1.png"), encoded(t, picture(4, 3)))
	put(t, filepath.Join(dir, "cat", "b.PNG"), encoded(t, picture(4, 3)))
	put(t, filepath.Join(dir, "cat", "notes.txt"), nil)
	var b bytes.Buffer
	if err := jpeg.Encode(&b, picture(4, 3), &jpeg.Options{Quality: 100}); err != nil {
		t.Fatal(err)
	}
	put(t, filepath.Join(dir, "cat", "a.jpeg"), b.Bytes())
	put(t, filepath.Join(dir, ".hidden", "x.png"), nil)
	put(t, filepath.Join(dir, "cat", "._b.PNG"), []byte("\x00\x05\x16\x07")) // macOS' notes on a file
	put(t, filepath.Join(dir, "__MACOSX", "cat", "._b.PNG"), nil)

	f, err := Open(dir, Options{Width: 4, Height: 3})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(f.Classes.Names, []string{"cat", "dog"}) || !slices.Equal(f.Classes.Values, []float32{0, 0, 1}) {
		t.Errorf("classes are %q: %v", f.Classes.Names, f.Classes.Values)
	}
	set, err := data.New(f.Pixels(), f.Classes)
	if err != nil {
		t.Fatal(err)
	}
	want := []float32{0, 1, 2, 3, 0, 1, 2, 3, 0, 1, 2, 3, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 2}
	for i := range 12 {
		want = append(want, 100+0*float32(i))
	}
	for sample, tolerance := range []float64{3, 0, 0} { // a JPEG is not exact
		x, class := make([]float32, 36), make([]float32, 1)
		if err := set.Row(sample, x, class); err != nil {
			t.Fatal(err)
		}
		for i := range x {
			if !approx.Equal(x[i], want[i], tolerance) {
				t.Errorf("%s: pixel %d is %v, want %v", f.Files[sample], i, x[i], want[i])
			}
		}
	}
	named, err := Open(dir, Options{Width: 2, Height: 2, Names: []string{"dog"}})
	if err != nil || len(named.Files) != 1 {
		t.Errorf("dogs alone: %v", err)
	}
}

// A picture of one colour keeps it at every size; a slope keeps its mean, and stays a slope.
func TestCover(t *testing.T) {
	for _, c := range []struct{ width, height, w, h int }{{4, 3, 4, 3}, {100, 60, 10, 10}, {60, 100, 7, 5}, {5, 4, 20, 20}, {1, 1, 3, 2}, {200, 1, 2, 2}} {
		shape := data.Image{Channels: 3, Height: c.h, Width: c.w}
		to := make([]float32, 3*c.w*c.h)
		cover(to, shape, picture(c.width, c.height))
		name := fmt.Sprintf("%d × %d to %d × %d", c.width, c.height, c.w, c.h)
		red, blue := to[:c.w*c.h], to[2*c.w*c.h:]
		sum := 0.0
		for i, v := range red {
			sum += float64(v)
			if !approx.Equal(float64(blue[i]), 100, 1e-3) {
				t.Errorf("%s: pixel %d is %v, want 100", name, i, blue[i])
			}
			if i%c.w > 0 && c.width > c.w && v <= red[i-1] {
				t.Errorf("%s: pixel %d is %v after %v", name, i, v, red[i-1])
			}
		}
		if mean, want := sum/float64(len(red)), float64(c.width-1)/2; !approx.Equal(mean, want, 1e-3*float64(c.width)) {
			t.Errorf("%s: the mean is %v, want %v", name, mean, want)
		}
	}
}

// torch.json is what torch's interpolate made of random pixels (bilinear, antialias).
func TestCoverAsTorchDoes(t *testing.T) {
	file, err := os.ReadFile("testdata/torch.json")
	if err != nil {
		t.Fatal(err)
	}
	var golden []struct {
		Width, Height int
		Pixels        []int
		ToWidth       int `json:"to_width"`
		ToHeight      int `json:"to_height"`
		Want          []float64
	}
	if err := json.Unmarshal(file, &golden); err != nil {
		t.Fatal(err)
	}
	for _, g := range golden {
		p := image.NewGray(image.Rect(0, 0, g.Width, g.Height))
		for i, v := range g.Pixels {
			p.Pix[i] = uint8(v)
		}
		to := make([]float32, len(g.Want))
		cover(to, data.Image{Channels: 1, Height: g.ToHeight, Width: g.ToWidth}, p)
		for i, want := range g.Want {
			if !approx.Equal(float64(to[i]), want, 1e-2) {
				t.Errorf("%d × %d to %d × %d: pixel %d is %v, torch has %v", g.Width, g.Height, g.ToWidth, g.ToHeight, i, to[i], want)
			}
		}
	}
}

func TestGray(t *testing.T) {
	p := image.NewNRGBA(image.Rect(0, 0, 1, 1))
	p.SetNRGBA(0, 0, color.NRGBA{200, 100, 50, 255})
	to := make([]float32, 1)
	cover(to, data.Image{Channels: 1, Height: 1, Width: 1}, p)
	if want := 0.299*200 + 0.587*100 + 0.114*50; !approx.Equal(float64(to[0]), want, 1e-3) {
		t.Errorf("%v, want %v", to[0], want)
	}
}

func TestRefuses(t *testing.T) {
	whole := encoded(t, picture(40, 30))
	read := func(file []byte) error {
		dir := t.TempDir()
		put(t, filepath.Join(dir, "cat", "x.png"), file)
		f, err := Open(dir, Options{Width: 4, Height: 3})
		if err != nil {
			return err
		}
		return f.Pixels().Read(0, make([]float32, 36))
	}
	open := func(o Options, folders ...string) error {
		dir := t.TempDir()
		for _, name := range folders {
			if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		_, err := Open(dir, o)
		return err
	}
	size := Options{Width: 1, Height: 1}
	huge := slices.Clone(whole)
	copy(huge[16:], []byte{0x7f, 0, 0, 0, 0x7f, 0, 0, 0})
	for want, err := range map[string]error{
		"cat/x.png: is not a readable image":            read([]byte("Hello")),
		"cat/x.png: is damaged":                         read(whole[:len(whole)/2]),
		"replace it, or remove it":                      read(huge),
		"has no subdirectories: put the images of each": open(size),
		"cat: has no images (.png, .jpg":                open(size, "cat"),
		"dog: no such file or directory":                open(Options{Width: 1, Height: 1, Names: []string{"dog"}}, "cat"),
		"images of 0 × 1 pixels":                        open(Options{Height: 1}, "cat"),
	} {
		if err == nil || !strings.HasPrefix(err.Error(), "data file ") && !strings.HasPrefix(err.Error(), "data directory ") ||
			!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%v, want %q", err, want)
		}
		if _, final := errors.AsType[badFile](err); final != strings.Contains(err.Error(), "x.png") {
			t.Errorf("%v: ends the job without a restart: %v", err, final)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(encoded(f, picture(5, 4)))
	f.Add(encoded(f, image.NewGray(image.Rect(0, 0, 2, 3))))
	f.Add([]byte("GIF89a"))
	for _, c := range pillowFiles(f) {
		f.Add(c.File)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		config, _, err := image.DecodeConfig(bytes.NewReader(file))
		if err == nil && config.Width*config.Height > 1<<20 {
			t.Skip("it takes too long")
		}
		path := filepath.Join(t.TempDir(), "x")
		put(t, path, file)
		p := pixels{&Folder{Files: []string{path}, options: Options{Width: 3, Height: 2}}}
		to := make([]float32, 18)
		if p.Read(0, to) != nil {
			return
		}
		for i, v := range to {
			if !(v >= -0.01 && v <= 255.01) {
				t.Errorf("pixel %d is %v", i, v)
			}
		}
	})
}
