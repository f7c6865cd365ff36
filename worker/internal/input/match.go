package input

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/worker/internal/badinput"
)

// A model and its data are defined separately. If they do not match, the job fails before the first step with a
// message that describes both, because restarting ranks would not help.

// An Index describes the valid values of an input: the integers in [0, Below).
type Index struct {
	Below    int    // exclusive upper bound; 0 allows any value
	Negative bool   // negative values are also allowed, and mean "ignore"
	What     string // what is indexed, for messages, such as "classes"
}

// An indexedInput holds the valid index range of one model input.
type indexedInput struct {
	input int
	Index
}

// indexedInputs returns the inputs whose values are restricted.
func indexedInputs(indices []Index) (all []indexedInput) {
	for i, x := range indices {
		if x.Below > 0 {
			all = append(all, indexedInput{i, x})
		}
	}
	return all
}

// Index returns the valid range of an input. It is the zero Index if any value is allowed.
func (f *Feed) Index(input int) Index {
	for _, n := range f.indexed {
		if n.input == input {
			return n.Index
		}
	}
	return Index{}
}

// allows reports whether v is a valid index value for the model input that n describes.
func (n indexedInput) allows(v float32) bool {
	return v == float32(int(v)) && v < float32(n.Below) && (v >= 0 || n.Negative)
}

func (n indexedInput) refuse(sample int, v float32, name string) error {
	return badinput.Mark(fmt.Errorf("sample %d has the value %v for model input %s, but there are %d %s, from 0 to %d: "+
		"fix the data, or enlarge the model", sample, v, name, n.Below, n.What, n.Below-1))
}

// check returns an error if a sample has an out-of-range value in an input that holds indices. cells has the
// sample's row for each input.
func (f *Feed) check(sample int, cells [][]float32) error {
	for _, n := range f.indexed {
		for _, v := range cells[n.input] {
			if !n.allows(v) {
				return n.refuse(sample, v, f.inputs[n.input].name)
			}
		}
	}
	return nil
}

// describe lists the model's inputs for error messages.
func (f *Feed) describe() string {
	var each []string
	for _, in := range f.inputs {
		each = append(each, fmt.Sprintf("%s of %d", in.name, in.width))
	}
	return fmt.Sprintf("the model takes %d inputs (values per sample: %s)", len(f.inputs), strings.Join(each, ", "))
}

// Match rejects a data set that does not fit the model's inputs. It uses the data set's optional methods, if any,
// to check this.
func (f *Feed) Match(d Data) error {
	w, ok := d.(interface{ Widths() []int })
	if !ok {
		cells := make([][]float32, len(f.inputs))
		for k, in := range f.inputs {
			cells[k] = make([]float32, in.width)
		}
		if done, err := f.try(0, d.Row, cells); done && badinput.Is(err) {
			return err
		}
		return nil // other errors are reported when a step needs the sample
	}
	widths := w.Widths()
	if len(widths) != len(f.inputs) {
		return badinput.Mark(fmt.Errorf("the data set has %d columns (values per sample: %s), but %s: provide one column per input, in that order",
			len(widths), strings.Trim(fmt.Sprint(widths), "[]"), f.describe()))
	}
	for i, in := range f.inputs {
		if widths[i] == in.width {
			continue
		}
		remedy := "make the network's input as wide as the data, or choose other columns"
		if i == len(f.inputs)-1 && i > 0 {
			remedy = "make the network's output, or its loss, fit the labels"
		}
		return badinput.Mark(fmt.Errorf("column %d of the data set has %d values per sample, but model input %s takes %d: %s",
			i, widths[i], in.name, in.width, remedy))
	}
	if c, ok := d.(interface{ Classes() error }); ok {
		if err := c.Classes(); err != nil {
			return badinput.Mark(err)
		}
	}
	s, ok := d.(interface {
		Outside(column, below int, negative bool) (sample int, value float32, found bool)
	})
	if !ok {
		return nil
	}
	for _, n := range f.indexed {
		if sample, v, found := s.Outside(n.input, n.Below, n.Negative); found {
			return n.refuse(sample, v, f.inputs[n.input].name)
		}
	}
	return nil
}

// Guarded wraps the sample reader read for the first step. If read indexes past the model's inputs or past the end
// of one, the panic becomes a descriptive error. For any other panic, read is called again so that the panic
// propagates.
func (f *Feed) Guarded(read ReadFunc) ReadFunc {
	tried := false
	return func(sample int, inputs ...[]float32) error {
		if !tried {
			tried = true
			if done, err := f.try(sample, read, inputs); done {
				return err
			}
		}
		return read(sample, inputs...)
	}
}

func (f *Feed) try(sample int, read ReadFunc, inputs [][]float32) (done bool, err error) {
	defer func() {
		if done {
			return
		}
		if p, ok := recover().(runtime.Error); ok && f.exceeded(p) {
			done, err = true, badinput.Mark(fmt.Errorf("%s, and %s: make the two agree", strings.TrimPrefix(p.Error(), "runtime error: "), f.describe()))
		}
	}()
	err = read(sample, inputs...)
	return true, err
}

// exceeded reports whether the panic p seems to come from a sample reader that indexed past the model's inputs, or
// past the end of one of them. It compares the bound in the panic's message with the number of inputs and with
// their widths.
func (f *Feed) exceeded(p runtime.Error) bool {
	text := p.Error()
	bound, err := strconv.Atoi(text[strings.LastIndex(text, " ")+1:])
	return err == nil && strings.Contains(text, "out of range") &&
		(bound == len(f.inputs) || slices.ContainsFunc(f.inputs, func(in matrix) bool { return in.width == bound }))
}
