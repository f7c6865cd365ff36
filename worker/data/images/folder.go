// Package images reads folders of pictures, one folder a class:
//
//	pictures/cat/1.png  pictures/cat/2.jpg  pictures/dog/1.png
//
//	folder, err := images.Open("pictures", images.Options{Width: 64, Height: 64})
//	set, err := data.New(data.Divide(folder.Pixels(), 255), folder.Classes)
//
// An image is decoded when it is read, which readers do in the background: only names are kept in
// memory. Files are PNG, JPEG, GIF, WebP, BMP or TIFF, and are turned as their EXIF orientation says.
package images

import (
	"fmt"
	"io"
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

// Open lists the images in the class folders of a folder and in their subfolders, in the order of their names.
// It counts all other files in a warning on standard error, except hidden ones.
func Open(path string, o Options) (*Folder, error) { return open(path, o, warnings()) }

func open(path string, o Options, warnings io.Writer) (*Folder, error) {
	if o.Width < 1 || o.Height < 1 {
		return nil, fmt.Errorf("data folder %s: pictures of %d × %d pixels: want at least 1 × 1", path, o.Width, o.Height)
	}
	local, err := mirror.Local(path)
	if err != nil {
		return nil, fmt.Errorf("data folder %s: %w", path, err)
	}
	path = local
	entries, err := list(path)
	if err != nil {
		return nil, err
	}
	root, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("data folder %s: %w", path, bare(err))
	}
	var found listing
	names := o.Names
	for _, e := range entries {
		if !e.folder {
			found.skipped = append(found.skipped, filepath.Join(path, e.name))
		} else if len(o.Names) == 0 {
			names = append(names, e.name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("data folder %s: has no folders: put the pictures of each class into one", path)
	}
	var classes []string
	for _, name := range names {
		if err := found.walk(filepath.Join(path, name), []os.FileInfo{root}); err != nil {
			return nil, err
		}
		if len(found.images) == len(classes) {
			return nil, fmt.Errorf("data folder %s: has no pictures (%s)", filepath.Join(path, name), strings.Join(suffixes, ", "))
		}
		classes = append(classes, slices.Repeat([]string{name}, len(found.images)-len(classes))...)
	}
	f := &Folder{Files: found.images, options: o}
	if f.Classes, _, err = data.NewClasses(classes, names); err != nil {
		return nil, fmt.Errorf("data folder %s: %w", path, err)
	}
	if len(found.skipped) > 0 {
		fmt.Fprintln(warnings, found.warning(path))
	}
	return f, nil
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

func (p pixels) Read(sample int, to []float32) error { return read(to, p.Shape(), p.Files[sample]) }
