// Package answer turns a model's outputs into classes and probabilities. Whatever predicts, scores, compares, logs or
// explains a class calls [Decoder.Decode].
package answer

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// A Decoder knows which outputs of a classifier hold its label and its scores, and what its classes are called.
type Decoder struct {
	Label   int      // index of the output with the model's own choice of a class, or -1
	Scores  int      // index of the output with a score per class, or with a binary classifier's only score; or -1
	Classes []string // class names in the order of the scores; nil if only the model knows them

	values []string // what the label output holds for each class; nil if unknown
	single string   // logit or probability if there is one score for two classes
}

// A Class is the class of a row.
type Class struct {
	Name  string
	Index int // index in Decoder.Classes, or -1
}

// None is the class of a row whose scores contain NaN.
var None = Class{Index: -1}

// Is reports whether c and other are the same class. None is not the same as any class, including itself.
func (c Class) Is(other Class) bool { return c == other && c != None }

// For returns the Decoder for a model's outputs, or nil if the model is not a classifier. labels holds the class names
// from the bundle, if any. A single score per row is a classifier's only if there are two labels.
func For(labels []string, outputs []serving.Spec) *Decoder {
	d := &Decoder{Classes: labels}
	d.Scores = slices.IndexFunc(outputs, func(s serving.Spec) bool {
		return numeric.IsFloat(s.Type) && Width(s.Shape) > 1 && (len(labels) == 0 || Width(s.Shape) == len(labels))
	})
	d.Label = slices.IndexFunc(outputs, func(s serving.Spec) bool {
		name := strings.ToLower(s.Name)
		first := s.Name == outputs[0].Name && (d.Scores < 0 || s.Type == serving.BYTES) // next to scores, an integer may be a length
		return mayBeLabel(s) && (first || strings.Contains(name, "label") || strings.Contains(name, "class") || slices.Contains(s.Columns, label))
	})
	if d.Scores >= 0 {
		d.values = outputs[d.Scores].Columns
		if len(labels) == 0 {
			d.Classes = orIndexes(d.values, Width(outputs[d.Scores].Shape))
		}
	} else if len(labels) == 2 {
		d.Scores = slices.IndexFunc(outputs, func(s serving.Spec) bool { return numeric.IsFloat(s.Type) && len(s.Columns) == 1 })
		if d.Scores >= 0 {
			d.single = outputs[d.Scores].Columns[0]
		}
	}
	if d.Label < 0 && d.Scores < 0 {
		return nil
	}
	if d.Label >= 0 && outputs[d.Label].Type == serving.BYTES {
		d.values = nil // strings are names already
	}
	return d
}

// Width returns the number of elements in each row of a shape, or 0 unless a row is a vector of a fixed size.
func Width(shape []int) int {
	if len(shape) == 0 {
		return 0
	}
	width := 1
	for _, d := range shape[1:] {
		if d < 1 || d > 1 && width > 1 {
			return 0
		}
		width *= d
	}
	return width
}

func mayBeLabel(s serving.Spec) bool { return !numeric.IsFloat(s.Type) && Width(s.Shape) == 1 }

// orIndexes returns names or, if there are none, the numbers from 0 to n-1.
func orIndexes(names []string, n int) []string {
	for i := len(names); i < n; i++ {
		names = append(names, strconv.Itoa(i))
	}
	return names
}

// Decode returns the class of each row of a model's outputs, and the probabilities, (rows, classes).
//
// The model's own label takes precedence over the highest score, because a classifier may have its own decision rule,
// and k-means picks the smallest distance. For the same reason, scores next to a label are not taken for logits:
// probabilities is nil unless they sum to 1.
func (d *Decoder) Decode(outputs []serving.Tensor) (classes []Class, probabilities []float32, err error) {
	if d.Scores >= 0 {
		t, width := outputs[d.Scores], len(d.Classes)
		scores := numeric.All(t.Type, t.Data)
		if d.single != "" {
			scores = d.bothClasses(scores)
		}
		if len(scores) != t.Rows()*width {
			return nil, nil, fmt.Errorf("output %s has the shape %v: want a score for each of %d classes", t.Name, t.Shape, width)
		}
		logits := false
		for row := range slices.Chunk(scores, width) {
			class := None
			if best := numeric.ArgMax(row); best >= 0 {
				class = Class{d.Classes[best], best}
				if d.single == logit || d.single == "" && !isDistribution(row, t.Type) {
					logits = true
					softmax(row, row[best])
				}
			}
			for _, p := range row {
				if class == None {
					p = math.NaN()
				}
				probabilities = append(probabilities, float32(p))
			}
			classes = append(classes, class)
		}
		if logits && d.Label >= 0 {
			probabilities = nil
		}
	}
	if d.Label >= 0 {
		classes = classes[:0]
		for _, value := range Texts(outputs[d.Label]) {
			classes = append(classes, d.ClassOf(value))
		}
	}
	return classes, probabilities, nil
}

// ClassOf returns the class for which the model outputs the given label or, if it outputs only scores, the class with
// the given index.
func (d *Decoder) ClassOf(value string) Class {
	i := -1
	switch {
	case d.values != nil:
		i = slices.Index(d.values, value)
	case d.Label >= 0 && slices.Contains(d.Classes, value):
		i = slices.Index(d.Classes, value)
	default:
		if n, err := strconv.Atoi(value); err == nil && n < len(d.Classes) {
			i = n
		}
	}
	if i < 0 {
		return Class{value, -1}
	}
	return Class{d.Classes[i], i}
}

// bothClasses expands each score of a binary classifier, which is that of the second class, to a score per class.
func (d *Decoder) bothClasses(scores []float64) (both []float64) {
	for _, x := range scores {
		if d.single == logit {
			both = append(both, 0, x)
		} else {
			both = append(both, 1-x, x)
		}
	}
	return both
}

// isDistribution reports whether a row is non-negative and sums to 1, within the precision of its type t.
func isDistribution(row []float64, t serving.Type) bool {
	sum, tolerance := 0.0, 1e-3
	if t.Bytes() == 2 {
		tolerance = 1e-2
	}
	for _, x := range row {
		sum += x
	}
	return slices.Min(row) >= 0 && math.Abs(sum-1) < tolerance
}

// softmax replaces logits, the largest of which is top, with probabilities.
func softmax(row []float64, top float64) {
	total := 0.0
	for i, x := range row {
		row[i] = 1
		if x != top { // both may be infinite
			row[i] = math.Exp(x - top)
		}
		total += row[i]
	}
	for i := range row {
		row[i] /= total
	}
}

// Texts returns the elements of a valid tensor as strings. Integers keep all their digits.
func Texts(t serving.Tensor) (list []string) {
	if t.Type == serving.BYTES {
		list, _ = serving.Strings(t.Data)
		return list
	}
	for i, x := range numeric.All(t.Type, t.Data) {
		switch {
		case t.Type == serving.INT64:
			list = append(list, strconv.FormatInt(numeric.Int(t.Type, t.Data, i), 10))
		case x == math.Trunc(x):
			list = append(list, strconv.FormatFloat(x, 'f', 0, 64))
		default:
			list = append(list, strconv.FormatFloat(x, 'f', -1, 32))
		}
	}
	return list
}
