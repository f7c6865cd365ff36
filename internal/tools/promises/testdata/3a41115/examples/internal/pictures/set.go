// Package pictures is MNIST and its relatives as training programs want them: images as rows of
// numbers from 0 to 1, labels one-hot. The pixels stay bytes where the file lies; a row is
// converted when it is read.
package pictures

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/idx"
)

// Classes is how many labels there are.
const Classes = 10

// Set is images and their labels. Its rows have two inputs: the pixels, and ten numbers of
// which that of the label is 1.
type Set struct {
	*data.Set
	Shape  data.Image
	pixels *data.Array
	labels *data.Array
}

// Open opens a set of two IDX files of one length. A digest that isn't empty is the file's
// SHA-256.
func Open(images, labels File) (Set, error) {
	pixels, err := idx.Open(images.Path, images.Digest)
	if err != nil {
		return Set{}, err
	}
	classes, err := idx.Open(labels.Path, labels.Digest)
	if err != nil {
		return Set{}, err
	}
	if pixels.Kind != data.Uint8 || len(pixels.Shape) != 3 {
		return Set{}, fmt.Errorf("data file %s: has %v of shape %v, want images of uint8", images.Path, pixels.Kind, pixels.Shape)
	}
	if classes.Kind != data.Uint8 || len(classes.Shape) != 1 || classes.Len() != pixels.Len() {
		return Set{}, fmt.Errorf("data file %s: has %v of shape %v, want uint8 of shape [%d], one label for each image of %s",
			labels.Path, classes.Kind, classes.Shape, pixels.Len(), images.Path)
	}
	for i, label := range classes.Bytes {
		if label >= Classes {
			return Set{}, fmt.Errorf("data file %s: label %d is %d, want 0 to %d", labels.Path, i, label, Classes-1)
		}
	}
	set, err := data.New(data.Divide(pixels, 255), data.OneHot(classes, Classes))
	return Set{set, data.Image{Channels: 1, Height: pixels.Shape[1], Width: pixels.Shape[2]}, pixels, classes}, err
}

// Pixels is the number of pixels of an image.
func (s Set) Pixels() int { return s.Widths()[0] }

// Digest identifies the pictures and their labels.
func (s Set) Digest() string {
	h := sha256.New()
	_, _ = h.Write(s.pixels.Bytes) // a hash takes all
	_, _ = h.Write(s.labels.Bytes)
	return "sha256:" + hex.EncodeToString(h.Sum(nil))
}

// Preprocessing is how a picture becomes a row: what divides its pixels, and the labels' names.
func Preprocessing(labels ...string) *bundle.Preprocessing {
	return &bundle.Preprocessing{Divide: 255, Labels: labels}
}
