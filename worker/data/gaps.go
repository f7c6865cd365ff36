package data

import (
	"fmt"
	"math"
)

// Fill returns a column that replaces each NaN in c, which is how readers mark missing values. Pass one replacement
// for all features, or one per feature. Use the same replacements for every dataset that a model sees, and compute
// them from the training set:
//
//	means, deviations, err := data.Moments(train)
//	x := data.Normalize(data.Fill(test, means...), means, deviations)
func Fill(c Column, with ...float32) Column { return filled{c, with} }

type filled struct {
	of   Column
	with []float32
}

func (f filled) Len() int       { return f.of.Len() }
func (f filled) Width() int     { return f.of.Width() }
func (f filled) String() string { return name(f.of) }

func (f filled) check() error {
	if n := len(f.with); n != 1 && n != f.of.Width() {
		return fmt.Errorf("filling %s: %d replacement values for %d features: want one value, or one per feature", name(f.of), n, f.of.Width())
	}
	return checkColumn(f.of)
}

func (f filled) Read(sample int, to []float32) error {
	if err := f.of.Read(sample, to); err != nil {
		return err
	}
	for i, v := range to {
		if v == v {
			continue
		}
		to[i] = f.with[i%len(f.with)]
	}
	return nil
}

// Moments returns the mean and standard deviation of each feature of a column, ignoring missing values. A constant
// feature gets a standard deviation of 1, so that Normalize does not scale it.
func Moments(c Column) (means, deviations []float32, err error) {
	width := c.Width()
	row, mean, squares, n := make([]float32, width), make([]float64, width), make([]float64, width), make([]float64, width)
	for sample := range c.Len() {
		if err := c.Read(sample, row); err != nil {
			return nil, nil, err
		}
		for i, v := range row {
			if v != v {
				continue
			}
			// Welford's method stays accurate for small deviations from a large mean.
			n[i]++
			d := float64(v) - mean[i]
			mean[i] += d / n[i]
			squares[i] += d * (float64(v) - mean[i])
		}
	}
	means, deviations = make([]float32, width), make([]float32, width)
	for i := range width {
		if n[i] == 0 {
			return nil, nil, fmt.Errorf("%s: feature %d is missing in every row: omit it", name(c), i)
		}
		means[i], deviations[i] = float32(mean[i]), float32(math.Sqrt(squares[i]/n[i]))
		if deviations[i] == 0 {
			deviations[i] = 1
		}
	}
	return means, deviations, nil
}

// Join returns a column that concatenates the values of each sample from several columns, so that they feed one
// input of a model.
func Join(columns ...Column) Column { return joined(columns) }

type joined []Column

func (j joined) Len() int {
	if len(j) == 0 {
		return 0
	}
	return j[0].Len()
}

func (j joined) Width() (n int) {
	for _, c := range j {
		n += c.Width()
	}
	return n
}

func (j joined) check() error {
	for _, c := range j {
		if c.Len() != j[0].Len() {
			return fmt.Errorf("%s has %d samples, %s has %d: joined columns must have the same length", name(j[0]), j[0].Len(), name(c), c.Len())
		}
		if err := checkColumn(c); err != nil {
			return err
		}
	}
	return nil
}

func (j joined) Read(sample int, to []float32) error {
	for _, c := range j {
		n := c.Width()
		if err := c.Read(sample, to[:n:n]); err != nil {
			return err
		}
		to = to[n:]
	}
	return nil
}

// checkColumn calls the column's check method, if it has one.
func checkColumn(c Column) error {
	if v, ok := c.(interface{ check() error }); ok {
		return v.check()
	}
	return nil
}
