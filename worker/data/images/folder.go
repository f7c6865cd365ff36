// Package images reads folders of pictures, one folder a class:
//
//	pictures/cat/1.png  pictures/cat/2.jpg  pictures/dog/1.png
//
//	folder, err := images.Open("pictures", images.Options{Width: 64, Height: 64})
//	set, err := data.New(data.Divide(folder.Pixels(), 255), folder.Classes)
//
// A picture is decoded when it is read, which readers do in the background: only names are kept in
// memory. Files are PNG, JPEG or GIF.
package images

import (
	"bufio"
	"errors"
	"fmt"
	"image"
	_ "image/gif" // the formats that image.Decode knows
	_ "image/jpeg"
	_ "image/png"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/worker/data"
)

// Options say what becomes of a picture.
type Options struct {
	Width, Height int
	Gray          bool // one channel in the place of red, green and blue
	// Names are the classes, if not all folders: name the training set's to read a test set.
	Names []string
}

// Folder is the pictures of a folder's folders.
type Folder struct {
	Classes *data.Classes
	Files   []string
	options Options
}

// suffixes of the files that are pictures.
var suffixes = []string{".png", ".jpg", ".jpeg", ".gif"}

// Open lists the pictures in the folders of a folder, in the order of their names.
func Open(path string, o Options) (*Folder, error) {
	if o.Width < 1 || o.Height < 1 {
		return nil, fmt.Errorf("data folder %s: pictures of %d × %d pixels: want at least 1 × 1", path, o.Width, o.Height)
	}
	local, err := mirror.Local(path)
	if err != nil {
		return nil, fmt.Errorf("data folder %s: %w", path, err)
	}
	path = local
	names := o.Names
	if len(names) == 0 {
		entries, err := list(path)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.IsDir() && !litter(e.Name()) {
				names = append(names, e.Name())
			}
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("data folder %s: has no folders: put the pictures of each class into one", path)
	}
	f := &Folder{options: o}
	var classes []string
	for _, name := range names {
		entries, err := list(filepath.Join(path, name))
		if err != nil {
			return nil, err
		}
		before := len(classes)
		for _, e := range entries {
			if !e.IsDir() && !litter(e.Name()) && slices.Contains(suffixes, strings.ToLower(filepath.Ext(e.Name()))) {
				f.Files = append(f.Files, filepath.Join(path, name, e.Name()))
				classes = append(classes, name)
			}
		}
		if len(classes) == before {
			return nil, fmt.Errorf("data folder %s: has no pictures (%s)", filepath.Join(path, name), strings.Join(suffixes, ", "))
		}
	}
	if f.Classes, _, err = data.NewClasses(classes, names); err != nil {
		return nil, fmt.Errorf("data folder %s: %w", path, err)
	}
	return f, nil
}

// litter says whether a name is of what systems leave beside pictures: macOS puts ._cat.png beside
// cat.png, and __MACOSX into archives.
func litter(name string) bool {
	return strings.HasPrefix(name, ".") || name == "__MACOSX" || name == "@eaDir"
}

func list(path string) ([]os.DirEntry, error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("data folder %s: %w", path, bare(err))
	}
	return entries, nil
}

// bare is err without a path, which stands before it.
func bare(err error) error {
	var p *os.PathError
	if errors.As(err, &p) {
		return p.Err
	}
	return err
}

// Shape is how the pixels of a picture lie in a row.
func (f *Folder) Shape() data.Image {
	s := data.Image{Channels: 3, Height: f.options.Height, Width: f.options.Width}
	if f.options.Gray {
		s.Channels = 1
	}
	return s
}

// Pixels are the pictures: numbers from 0 to 255, one channel after the other. A picture is made
// as small, or as large, as still covers its place; what juts out is cut off on both sides.
func (f *Folder) Pixels() data.Column { return pixels{f} }

type pixels struct{ *Folder }

func (p pixels) Len() int { return len(p.Files) }

func (p pixels) Width() int {
	s := p.Shape()
	return s.Channels * s.Height * s.Width
}

func (p pixels) Read(sample int, to []float32) error {
	path := p.Files[sample]
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("data file %s: %w", path, bare(err))
	}
	defer file.Close()
	picture, err := decode(file)
	if err != nil {
		return fmt.Errorf("data file %s: %w: replace it, or remove it", path, err)
	}
	cover(to, p.Shape(), picture)
	return nil
}

// mostPixels bounds the memory that a header can ask for.
const mostPixels = 1 << 28

func decode(file *os.File) (image.Image, error) {
	config, _, err := image.DecodeConfig(bufio.NewReader(file))
	if err != nil {
		return nil, fmt.Errorf("is no picture that can be read: %w", err)
	}
	if config.Width < 1 || config.Height < 1 || config.Width > mostPixels/config.Height {
		return nil, fmt.Errorf("has %d × %d pixels: want 1 to %d", config.Width, config.Height, mostPixels)
	}
	if _, err := file.Seek(0, 0); err != nil {
		return nil, bare(err)
	}
	picture, _, err := image.Decode(bufio.NewReader(file))
	if err != nil {
		return nil, fmt.Errorf("is damaged: %w", err)
	}
	return picture, nil
}
