// Package pictures loads MNIST and similar data sets for training. Images are rows of values between 0 and 1, and
// labels are one-hot. The pixels remain bytes in the file's memory, and each row is converted when it is read.
package pictures

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/idx"
)

// Classes is the number of classes.
const Classes = 10

// A Set holds images and their labels. Each row has two inputs: the pixels and the one-hot label.
type Set struct {
	*data.Set
	Shape  data.Image
	pixels *data.Array
	labels *data.Array
}

// Open opens two IDX files that hold the same number of samples. A non-empty digest must match the file's SHA-256.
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

// Pixels returns the number of pixels per image.
func (s Set) Pixels() int { return s.Widths()[0] }

// Digest returns a checksum of the images and their labels.
func (s Set) Digest() string {
	h := sha256.New()
	_, _ = h.Write(s.pixels.Bytes) // writing to a hash never fails
	_, _ = h.Write(s.labels.Bytes)
	return "sha256:" + hex.EncodeToString(h.Sum(nil))
}

// Preprocessing returns the metadata that an inference server needs for these images: the divisor that scales
// pixels to [0, 1], and the class names.
func Preprocessing(labels ...string) *bundle.Preprocessing {
	return &bundle.Preprocessing{Divide: 255, Labels: labels}
}
