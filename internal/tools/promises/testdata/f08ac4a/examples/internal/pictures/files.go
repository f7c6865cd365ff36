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

// A File is a path and, if known, the expected SHA-256 digest of its contents.
type File struct{ Path, Digest string }

// Files names the four files of a data set.
type Files struct{ TrainImages, TrainLabels, TestImages, TestLabels File }

// A Source describes a data set in its published form: a directory of gzip-compressed files.
type Source struct {
	Name     string                 // name of its directory in the cache
	Packed   Files                  // names and digests of the compressed files
	Unpacked [4]string              // digests of the decompressed files
	Folder   func() (string, error) // returns the directory of the compressed files
}

// Flags defines a command-line flag for each file. dataset is the name of the default data set, for the help text.
func (f *Files) Flags(dataset string) {
	flag.StringVar(&f.TrainImages.Path, "train-images", "", "IDX `file` of training images, may be gzipped (default: "+dataset+")")
	flag.StringVar(&f.TrainLabels.Path, "train-labels", "", "IDX `file` of training labels")
	flag.StringVar(&f.TestImages.Path, "test-images", "", "IDX `file` of test images")
	flag.StringVar(&f.TestLabels.Path, "test-labels", "", "IDX `file` of test labels")
}

func (f *Files) all() [4]*File {
	return [4]*File{&f.TrainImages, &f.TrainLabels, &f.TestImages, &f.TestLabels}
}

// Load opens the training set and the test set. Files without a path come from s. They are cached in decompressed
// form, because decompressing them takes a quarter of a second.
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
		return packed, nil // slower to read, but usable
	}); err != nil {
		return Set{}, Set{}, err
	}
	return f.open()
}

// complete sets each of the four files in f that has no path to the result of find. The argument of find is the
// file's index in f.all.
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
		return Set{}, Set{}, fmt.Errorf("data file %s: images have %d × %d pixels, but those in %s have %d × %d",
			f.TestImages.Path, test.Shape.Height, test.Shape.Width, f.TrainImages.Path, train.Shape.Height, train.Shape.Width)
	}
	return train, test, nil
}

// Kept returns the cache path and the expected digest of the i-th of the data set's four files, in decompressed
// form.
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
