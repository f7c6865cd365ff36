// Package data provides map-style datasets, in which samples are read by index in any order. A [Set] consists of
// one [Column] for each input of a model:
//
//	images, err := idx.Open("train-images-idx3-ubyte.gz", "")
//	labels, err := idx.Open("train-labels-idx1-ubyte.gz", "")
//	train, err := data.New(data.Divide(images, 255), data.OneHot(labels, 10))
//
// The subpackages idx, npy, safetensors, csv, parquet, images and tokens read files into columns. Binary arrays are
// memory-mapped, and each sample is converted to float32 when it is read.
//
// [Divide], [Normalize], [OneHot], [Fill] and [Join] transform columns. [Set.Map] adds data augmentation, and
// [Set.Split] holds out a validation set.
package data

import "fmt"

// A Column supplies the data for one input of a model. Every sample has the same number of values. Implementations
// must be safe for concurrent use.
type Column interface {
	// Len returns the number of samples.
	Len() int
	// Width returns the number of values per sample.
	Width() int
	// Read stores the values of the sample with the given index in to, which has length Width.
	Read(sample int, to []float32) error
}

// Numbers is an in-memory column. Values holds the samples consecutively, with Each values per sample.
type Numbers struct {
	Each   int
	Values []float32
	Names  []string // the file's column name for each value of a sample, if available
}

// Len returns the number of samples.
func (n *Numbers) Len() int { return len(n.Values) / n.Each }

// Width returns n.Each.
func (n *Numbers) Width() int { return n.Each }

// Read copies a sample into to.
func (n *Numbers) Read(sample int, to []float32) error {
	copy(to, n.Values[sample*n.Each:(sample+1)*n.Each])
	return nil
}

// mismatch is the error for data that does not fit the model's inputs. It counts as bad input, so the job fails
// without a restart.
type mismatch struct{ error }

// BadInput returns true, so that the job fails without a restart, which would hit the same error.
func (mismatch) BadInput() bool { return true }

// OneHot returns a column that one-hot encodes the class indices in numbers. Its width is classes.
func OneHot(numbers Column, classes int) Column { return oneHot{numbers, classes} }

type oneHot struct {
	numbers Column
	classes int
}

func (o oneHot) Len() int   { return o.numbers.Len() }
func (o oneHot) Width() int { return o.classes }

// check validates the column's configuration without reading any sample.
func (o oneHot) check() error {
	if w := o.numbers.Width(); w != 1 {
		return fmt.Errorf("one-hot of %s: a sample has %d values, want a single class index", name(o.numbers), w)
	}
	return checkColumn(o.numbers)
}

func (o oneHot) Read(sample int, to []float32) error {
	if err := o.numbers.Read(sample, to[:1]); err != nil {
		return err
	}
	class := int(to[0])
	if float32(class) != to[0] || class < 0 || class >= o.classes {
		return mismatch{fmt.Errorf("%s: class %v, want 0 to %d", name(o.numbers), to[0], o.classes-1)}
	}
	clear(to)
	to[class] = 1
	return nil
}

// name returns a column's name for error messages.
func name(c Column) string {
	if s, ok := c.(fmt.Stringer); ok {
		return s.String()
	}
	return fmt.Sprintf("%T", c)
}
