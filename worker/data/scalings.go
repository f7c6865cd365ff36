package data

import "slices"

// A Scaling records a transformation by Divide or Normalize: (x - mean) / deviation, with one mean and one
// deviation per channel.
type Scaling struct{ Means, Deviations []float32 }

// Names returns the feature names of a column, as given in its source file, or nil if there are none.
func (s *Set) Names(column int) []string { return names(s.columns[column]) }

func names(c Column) (all []string) {
	switch of := c.(type) {
	case *normal:
		return names(of.of)
	case filled:
		return names(of.of)
	case *Numbers:
		return of.Names
	case joined:
		for _, part := range of {
			own := names(part)
			if len(own) != part.Width() {
				return nil
			}
			all = append(all, own...)
		}
	}
	return all
}

// Scalings returns the scalings of a column, in the order in which they are applied to the raw values.
func (s *Set) Scalings(column int) []Scaling { return scalings(s.columns[column]) }

func scalings(c Column) (list []Scaling) {
	for {
		switch of := c.(type) {
		case *normal:
			list = append(list, Scaling{of.means, of.deviations})
			c = of.of
			continue
		case filled: // the caller of an exported model must fill missing values too
			c = of.of
			continue
		case joined:
			list = append(list, of.scalings()...)
		}
		slices.Reverse(list)
		return list
	}
}

// scalings combines the scalings of the joined columns. Element i of the result holds every column's i-th scaling,
// counting back from the last one applied, with one mean and deviation per feature. A column that has no i-th
// scaling contributes the identity.
func (j joined) scalings() (list []Scaling) {
	width := j.Width()
	at := 0
	for _, c := range j {
		steps := scalings(c)
		slices.Reverse(steps)
		for i, s := range steps {
			if i == len(list) {
				list = append(list, Scaling{make([]float32, width), slices.Repeat([]float32{1}, width)})
			}
			each := c.Width() / len(s.Means)
			for k := range c.Width() {
				list[i].Means[at+k], list[i].Deviations[at+k] = s.Means[k/each], s.Deviations[k/each]
			}
		}
		at += c.Width()
	}
	return list
}
