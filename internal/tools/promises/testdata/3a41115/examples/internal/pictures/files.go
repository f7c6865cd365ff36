package pictures

import (
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/examples/internal/cache"
)

// File is where a file lies and, if that is known, the SHA-256 of what it must hold.
type File struct{ Path, Digest string }

// Files are the four files of a data set.
type Files struct{ TrainImages, TrainLabels, TestImages, TestLabels File }

// Source is a data set as it is published: packed files in a folder.
type Source struct {
	Name     string                 // of its folder in the cache
	Packed   Files                  // names and digests
	Unpacked [4]string              // digests
	Folder   func() (string, error) // where the packed files lie
}

// Flags declares a flag for each file.
func (f *Files) Flags(own string) {
	flag.StringVar(&f.TrainImages.Path, "train-images", "", "IDX `file`, may be packed (.gz); "+own+" own if not given")
	flag.StringVar(&f.TrainLabels.Path, "train-labels", "", "IDX `file`")
	flag.StringVar(&f.TestImages.Path, "test-images", "", "IDX `file`")
	flag.StringVar(&f.TestLabels.Path, "test-labels", "", "IDX `file`")
}

func (f *Files) all() [4]*File {
	return [4]*File{&f.TrainImages, &f.TrainLabels, &f.TestImages, &f.TestLabels}
}

// Load opens the training and the test set. Files without a path are the source's, which are kept
// unpacked in the user's cache: to unpack them takes a quarter of a second.
func (f Files) Load(s Source) (train, test Set, err error) {
	kept := f
	if kept.complete(s, s.Kept) == nil {
		if train, test, err := kept.open(); err == nil {
			return train, test, nil
		}
	}
	folder := ""
	if err := f.complete(s, func(i int) (File, error) {
		if folder == "" {
			if folder, err = s.Folder(); err != nil {
				return File{}, err
			}
		}
		packed := *s.Packed.all()[i]
		packed.Path = filepath.Join(folder, packed.Path)
		if kept, err := s.Kept(i); err == nil && unpack(packed.Path, kept.Path) == nil {
			return kept, nil
		}
		return packed, nil // to read it takes longer
	}); err != nil {
		return Set{}, Set{}, err
	}
	return f.open()
}

// complete puts the source's files in the place of those without a path.
func (f *Files) complete(s Source, find func(i int) (File, error)) error {
	for i, own := range f.all() {
		if own.Path != "" {
			continue
		}
		var err error
		if *own, err = find(i); err != nil {
			return err
		}
	}
	return nil
}

func (f Files) open() (train, test Set, err error) {
	if train, err = Open(f.TrainImages, f.TrainLabels); err != nil {
		return Set{}, Set{}, err
	}
	if test, err = Open(f.TestImages, f.TestLabels); err != nil {
		return Set{}, Set{}, err
	}
	if train.Shape != test.Shape {
		return Set{}, Set{}, fmt.Errorf("data file %s: images have %d × %d pixels, those of %s have %d × %d", f.TestImages.Path, test.Shape.Height, test.Shape.Width, f.TrainImages.Path, train.Shape.Height, train.Shape.Width)
	}
	return train, test, nil
}

// Kept is where file number i is kept unpacked.
func (s Source) Kept(i int) (File, error) {
	path, err := cache.Path(s.Name, strings.TrimSuffix(s.Packed.all()[i].Path, ".gz"))
	return File{path, s.Unpacked[i]}, err
}

func unpack(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	packed, err := gzip.NewReader(in)
	if err != nil {
		return err
	}
	return errors.Join(cache.Keep(to, packed), packed.Close())
}
