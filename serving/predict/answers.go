package predict

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
)

// The kinds of prediction that can be written for each row.
const (
	Output        = "output"        // all values of all outputs
	Label         = "label"         // the name of the most likely class
	Probability   = "probability"   // the probability of that class
	Probabilities = "probabilities" // the probability of each class
)

// answers converts a model's outputs to the requested prediction columns.
type answers struct {
	list   []string
	labels []string
	of     int // index of the output with per-class scores; -1 for none
	own    int // index of the output that holds the model's own predicted label; -1 for none
}

// newAnswers returns a converter from a model's outputs to the kinds of prediction in list, such as Label or
// Probability. labels holds the class names, if known. It returns an error if a model with these outputs cannot
// provide one of the kinds.
func newAnswers(list, labels []string, outputs []serving.Spec) (*answers, error) {
	a := &answers{list: list, labels: labels, of: -1, own: -1}
	if len(list) == 0 {
		a.list = []string{Output}
	}
	for i, s := range outputs {
		if a.of < 0 && s.Type == serving.FP32 && len(s.Shape) == 2 && s.Shape[1] > 1 && (len(labels) == 0 || s.Shape[1] == len(labels)) {
			a.of = i
		}
		called := strings.ToLower(s.Name)
		if a.own < 0 && len(outputs) > 1 && (s.Type == serving.INT64 || s.Type == serving.BYTES) && s.Row() == 1 &&
			(strings.Contains(called, "label") || strings.Contains(called, "class")) {
			a.own = i
		}
	}
	for _, name := range a.list {
		if !slices.Contains([]string{Output, Label, Probability, Probabilities}, name) {
			return nil, fmt.Errorf("unknown answer %q: want output, label, probability or probabilities", name)
		}
		if name != Output && a.of < 0 && (name != Label || a.own < 0) {
			return nil, fmt.Errorf("the model has no output with per-class scores, so it cannot provide %s", name)
		}
	}
	if a.of >= 0 && len(a.labels) == 0 {
		for i := range outputs[a.of].Shape[1] {
			a.labels = append(a.labels, strconv.Itoa(i))
		}
	}
	return a, nil
}

// specs returns the name, type and shape of each requested prediction column, for a model with the given outputs.
func (a *answers) specs(outputs []serving.Spec) (list []serving.Spec) {
	for _, name := range a.list {
		switch name {
		case Output:
			list = append(list, outputs...)
		case Label:
			list = append(list, serving.Spec{Name: Label, Type: serving.BYTES, Shape: []int{serving.Open}})
		case Probability:
			list = append(list, serving.Spec{Name: Probability, Type: serving.FP32, Shape: []int{serving.Open}})
		case Probabilities:
			for _, label := range a.labels {
				list = append(list, serving.Spec{Name: Probability + "." + label, Type: serving.FP32, Shape: []int{serving.Open}})
			}
		}
	}
	return list
}

// make computes the prediction columns from a batch's outputs.
func (a *answers) make(outputs []serving.Tensor) ([]serving.Tensor, error) {
	if len(a.list) == 1 && a.list[0] == Output {
		return outputs, nil
	}
	rows, classes := outputs[0].Rows(), len(a.labels)
	var chances []float32
	probable := slices.Contains(a.list, Probability) || slices.Contains(a.list, Probabilities)
	if a.of >= 0 && (probable || a.own < 0) {
		raw := false
		chances, raw = distributions(outputs[a.of].Data, classes)
		if raw && a.own >= 0 {
			return nil, fmt.Errorf("the values of %s are not probabilities: request output or label", outputs[a.of].Name)
		}
	}
	var list []serving.Tensor
	column := func(name string, t serving.Type, data []byte) {
		list = append(list, serving.Tensor{Name: name, Type: t, Shape: []int{rows}, Data: data})
	}
	names, best, err := a.best(outputs, chances)
	if err != nil {
		return nil, err
	}
	for _, name := range a.list {
		var data []byte
		switch name {
		case Output:
			list = append(list, outputs...)
		case Label:
			for _, name := range names {
				data = serving.AppendString(data, name)
			}
			column(Label, serving.BYTES, data)
		case Probability:
			for i, k := range best {
				data = binary.LittleEndian.AppendUint32(data, math.Float32bits(chances[i*classes+k]))
			}
			column(Probability, serving.FP32, data)
		case Probabilities:
			for k, label := range a.labels {
				data := make([]byte, 0, 4*rows)
				for i := range rows {
					data = binary.LittleEndian.AppendUint32(data, math.Float32bits(chances[i*classes+k]))
				}
				column(Probability+"."+label, serving.FP32, data)
			}
		}
	}
	return list, nil
}

// best returns the name and index of each row's predicted class. It prefers the model's own label to the most
// likely class, because a classifier may have its own decision rule, and k-means picks the smallest distance.
func (a *answers) best(outputs []serving.Tensor, chances []float32) (names []string, places []int, err error) {
	if a.own >= 0 {
		names, err = elements(outputs[a.own])
		for i, name := range names {
			k := slices.Index(a.labels, name)
			if n, bad := strconv.Atoi(name); k < 0 && bad == nil && n >= 0 && n < len(a.labels) {
				k, names[i] = n, a.labels[n] // the model outputs indexes; the names were added later
			}
			if k < 0 && slices.Contains(a.list, Probability) {
				return nil, nil, fmt.Errorf("the model predicted %q, which is not one of its classes %q", name, a.labels)
			}
			places = append(places, k)
		}
		return names, places, err
	}
	for row := chances; len(row) > 0; row = row[len(a.labels):] {
		best := 0
		for k, p := range row[:len(a.labels)] {
			if p > row[best] {
				best = k
			}
		}
		names, places = append(names, a.labels[best]), append(places, best)
	}
	return names, places, nil
}

// elements returns the elements of an INT64 or BYTES tensor as strings.
func elements(t serving.Tensor) (list []string, err error) {
	if t.Type == serving.BYTES {
		return serving.Strings(t.Data)
	}
	for data := t.Data; len(data) > 0; data = data[8:] {
		list = append(list, strconv.FormatInt(int64(binary.LittleEndian.Uint64(data)), 10))
	}
	return list, nil
}

// distributions returns the class probabilities of each row. A row is used as is if it is already a probability
// distribution, and passed through softmax otherwise. raw reports whether any row needed softmax.
func distributions(data []byte, classes int) (all []float32, raw bool) {
	all = make([]float32, len(data)/4)
	for i := range all {
		all[i] = math.Float32frombits(binary.LittleEndian.Uint32(data[4*i:]))
	}
	for row := all; len(row) > 0; row = row[classes:] {
		row := row[:classes]
		sum := float32(0)
		for _, v := range row {
			sum += v
		}
		if slices.Min(row) >= 0 && math.Abs(float64(sum)-1) < 1e-3 {
			continue
		}
		raw = true
		top, total := slices.Max(row), 0.
		for _, v := range row {
			total += math.Exp(float64(v - top))
		}
		for i, v := range row {
			row[i] = float32(math.Exp(float64(v-top)) / total)
		}
	}
	return all, raw
}

// AnswerNames returns the kinds of prediction as a comma-separated list, for messages.
func AnswerNames() string {
	return strings.Join([]string{Output, Label, Probability, Probabilities}, ", ")
}
