package data

import "fmt"

// Divide returns a column that divides every value of c by the given divisor. For example, dividing pixels by 255
// scales them to [0, 1].
func Divide(c Column, by float32) Column { return Normalize(c, []float32{0}, []float32{by}) }

// Normalize returns a column that subtracts a mean from each value of c and divides by a standard deviation. With n
// means and deviations, each sample is split into n equal, consecutive channels, and each channel uses its own
// pair.
func Normalize(c Column, means, deviations []float32) Column {
	n := &normal{of: c, means: means, deviations: deviations}
	if a, ok := c.(*Array); ok && a.Kind == Uint8 && n.check() == nil {
		// A byte has only 256 values, so precompute a lookup table.
		n.bytes = a
		for k := range means {
			var t [256]float32
			for v := range t {
				t[v] = (float32(v) - means[k]) / deviations[k]
			}
			n.tables = append(n.tables, t)
		}
	}
	return n
}

type normal struct {
	of                Column
	means, deviations []float32
	bytes             *Array
	tables            [][256]float32
}

func (n *normal) Len() int       { return n.of.Len() }
func (n *normal) Width() int     { return n.of.Width() }
func (n *normal) String() string { return name(n.of) }

func (n *normal) check() error {
	if len(n.means) == 0 || len(n.means) != len(n.deviations) || n.of.Width()%len(n.means) != 0 {
		return fmt.Errorf("normalizing %s: %d means and %d deviations for %d values per sample; want one of each per channel",
			name(n.of), len(n.means), len(n.deviations), n.of.Width())
	}
	for k, d := range n.deviations {
		if d == 0 {
			return fmt.Errorf("normalizing %s: deviation %d is 0", name(n.of), k)
		}
	}
	return checkColumn(n.of)
}

func (n *normal) Read(sample int, to []float32) error {
	each := len(to) / len(n.means)
	if n.bytes != nil {
		return n.bytes.readMapped(sample, to, n.tables)
	}
	if err := n.of.Read(sample, to); err != nil {
		return err
	}
	for k, mean := range n.means {
		deviation := n.deviations[k]
		channel := to[k*each : (k+1)*each]
		for i, v := range channel {
			channel[i] = (v - mean) / deviation
		}
	}
	return nil
}
