package data

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// Classes is a column of class indices, counted from 0. Names[i] is the name of class i.
type Classes struct {
	Numbers
	Names []string
}

// NewClasses converts each label in texts to its index in names. If a label is not in names, NewClasses returns an
// error, and bad is the position of the first such label.
func NewClasses(texts []string, names []string) (c *Classes, bad int, err error) {
	numbers := make(map[string]float32, len(names))
	for i, n := range names {
		if _, twice := numbers[n]; twice {
			return nil, 0, fmt.Errorf("class %q is listed twice", n)
		}
		numbers[n] = float32(i)
	}
	c = &Classes{Numbers: Numbers{Each: 1, Values: make([]float32, len(texts))}, Names: names}
	for i, text := range texts {
		n, known := numbers[text]
		if !known {
			return nil, i, fmt.Errorf("%q is not one of the %d classes: add it to the class list, or fix the label", text, len(names))
		}
		c.Values[i] = n
	}
	return c, 0, nil
}

// ClassNames returns the distinct labels in texts, sorted numerically if all of them are integers and as strings
// otherwise.
func ClassNames(texts []string) []string {
	values, numbers := map[string]int{}, true
	for _, text := range texts {
		if _, known := values[text]; known {
			continue
		}
		n, err := strconv.Atoi(text)
		numbers = numbers && err == nil
		values[text] = n
	}
	names := make([]string, 0, len(values))
	for text := range values {
		names = append(names, text)
	}
	slices.SortFunc(names, func(a, b string) int {
		if numbers {
			return cmp.Or(cmp.Compare(values[a], values[b]), cmp.Compare(a, b))
		}
		return cmp.Compare(a, b)
	})
	return names
}
