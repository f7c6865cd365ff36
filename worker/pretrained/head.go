package pretrained

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/worker/nn"
)

// fitHead adapts the stored classification layer to f.Classes. If the layer has the same classes, its rows are
// reordered to match. Otherwise the layer is dropped, so that the network starts with a new one, and notice reports
// this.
func (f *File) fitHead(s *stored, layer string) (weights nn.Weights, notice string, err error) {
	fitted := reordered{s, map[string][]int{}}
	for _, name := range slices.Sorted(maps.Keys(s.shapes)) {
		if !strings.HasPrefix(name, layer+".") || strings.HasSuffix(name, nn.AdapterA) {
			continue
		}
		labels, noted := f.family.Labels, s.added[name] && f.adapter.notes.Classes != nil
		if noted {
			labels = f.adapter.notes.Classes
		}
		rows := rowsOf(f.Classes, labels)
		switch shape := s.shapes[name]; {
		case rows != nil && len(shape) > 0 && shape[0] == len(rows):
			if !slices.IsSorted(rows) {
				fitted.rows[name] = rows
			}
		case s.added[name] && !noted: // PEFT stores no names
			if !strings.HasPrefix(f.Classes[0], "LABEL_") {
				notice = fmt.Sprintf("the adapters in %s don't name their classes: their head is assumed to be for %s, in this order",
					f.name, quoted(f.Classes))
			}
		case f.adapter != nil:
			return nil, "", fmt.Errorf("its adapters were trained for %s, but Classes is %s: "+
				"use the trained classes, or start from a model saved by SaveMerged", quoted(labels), quoted(f.Classes))
		default:
			delete(s.shapes, name)
			notice = fmt.Sprintf("the head of %s is for %s, so a new one is trained for %s", f.name, quoted(labels), quoted(f.Classes))
		}
	}
	return fitted, notice, nil
}

// rowsOf returns the position of each class among the labels of a classification head, or nil unless both have the
// same names. Names may differ in case, and the class "1" matches transformers' LABEL_1.
func rowsOf(classes, labels []string) []int {
	if len(classes) != len(labels) {
		return nil
	}
	for _, same := range []func(class, label string) bool{
		func(class, label string) bool { return class == label },
		strings.EqualFold,
		func(class, label string) bool { return "LABEL_"+class == label },
	} {
		var rows []int
		taken := make([]bool, len(labels)) // a name may come twice, as ImageNet's "crane" does
		for _, class := range classes {
			for row, label := range labels {
				if !taken[row] && same(class, label) {
					rows, taken[row] = append(rows, row), true
					break
				}
			}
		}
		if len(rows) == len(classes) {
			return rows
		}
	}
	return nil
}

// quoted returns the first few class names as a quoted list for a message, or "another task" if there are none.
func quoted(classes []string) string {
	const few = 4
	if len(classes) == 0 {
		return "another task"
	}
	var names []string
	for _, name := range classes[:min(len(classes), few)] {
		names = append(names, strconv.Quote(name))
	}
	text := strings.Join(names, ", ")
	if len(classes) > few {
		text += fmt.Sprintf(" and %d more", len(classes)-few)
	}
	return text
}

// reordered wraps nn.Weights and permutes the rows of some tensors, so that a stored classification head matches
// the order of File.Classes.
type reordered struct {
	nn.Weights
	rows map[string][]int // by tensor: the stored position of each row
}

func (r reordered) Read(name string, to []float32) {
	r.Weights.Read(name, to)
	rows := r.rows[name]
	if rows == nil {
		return
	}
	stored, width := slices.Clone(to), len(to)/len(rows)
	for i, row := range rows {
		copy(to[i*width:], stored[row*width:][:width])
	}
}

func (r reordered) Share(name string) (x []float32, half bool, err error) {
	if r.rows[name] == nil {
		return r.Weights.Share(name)
	}
	x = make([]float32, r.Shapes()[name].Size())
	r.Read(name, x)
	return x, false, nil
}
