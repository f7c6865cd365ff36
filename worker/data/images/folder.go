// Package images reads image classification datasets that have one subdirectory per class, like torchvision's
// ImageFolder:
//
//	pictures/cat/1.png  pictures/cat/2.jpg  pictures/dog/1.png
//
//	folder, err := images.Open("pictures", images.Options{Width: 64, Height: 64})
//	set, err := data.New(data.Divide(folder.Pixels(), 255), folder.Classes)
//
// Only the file names are kept in memory. An image is decoded when it is read, which the data loader does in the
// background. The supported formats are PNG, JPEG, GIF, WebP, BMP and TIFF. The EXIF orientation is applied.
package images

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/worker/data"
)

// Options control the size, color and classes of the images.
type Options struct {
	Width, Height int
	Gray          bool // use one grayscale channel instead of RGB
	// Names lists the classes. By default, every subdirectory is a class. To read a test set, pass the class names
	// of the training set.
	Names []string
}

// A Folder is a dataset of images, with one subdirectory per class.
type Folder struct {
	Classes *data.Classes
	Files   []string
	options Options
}

// Open lists the images in each class directory of path, recursively and sorted by name. It skips other files, and
// prints a warning with their count to standard error. Hidden files are skipped silently.
func Open(path string, o Options) (*Folder, error) { return open(path, o, warnings()) }

func open(path string, o Options, warnings io.Writer) (*Folder, error) {
	if o.Width < 1 || o.Height < 1 {
		return nil, fmt.Errorf("data directory %s: images of %d × %d pixels: want at least 1 × 1", path, o.Width, o.Height)
	}
	local, err := mirror.Local(path)
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", path, err)
	}
	path = local
	entries, err := list(path)
	if err != nil {
		return nil, err
	}
	root, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", path, withoutPath(err))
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
		return nil, fmt.Errorf("data directory %s: has no subdirectories: put the images of each class in a separate one", path)
	}
	var classes []string
	for _, name := range names {
		if err := found.walk(filepath.Join(path, name), []os.FileInfo{root}); err != nil {
			return nil, err
		}
		if len(found.images) == len(classes) {
			return nil, fmt.Errorf("data directory %s: has no images (%s)", filepath.Join(path, name), strings.Join(suffixes, ", "))
		}
		classes = append(classes, slices.Repeat([]string{name}, len(found.images)-len(classes))...)
	}
	f := &Folder{Files: found.images, options: o}
	if f.Classes, _, err = data.NewClasses(classes, names); err != nil {
		return nil, fmt.Errorf("data directory %s: %w", path, err)
	}
	if len(found.skipped) > 0 {
		fmt.Fprintln(warnings, found.warning(path))
	}
	return f, nil
}

// Shape returns the shape of the images that Pixels yields.
func (f *Folder) Shape() data.Image {
	s := data.Image{Channels: 3, Height: f.options.Height, Width: f.options.Width}
	if f.options.Gray {
		s.Channels = 1
	}
	return s
}

// Pixels returns the images as a column of values from 0 to 255, in CHW order. Each image is resized, keeping its
// aspect ratio, until it just covers the target size, and is then center-cropped.
func (f *Folder) Pixels() data.Column { return pixels{f} }

type pixels struct{ *Folder }

func (p pixels) Len() int { return len(p.Files) }

func (p pixels) Width() int {
	s := p.Shape()
	return s.Channels * s.Height * s.Width
}

func (p pixels) Read(sample int, to []float32) error { return read(to, p.Shape(), p.Files[sample]) }
