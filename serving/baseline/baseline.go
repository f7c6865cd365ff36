// Package baseline says what a model was asked and what it answered when it was made, so that
// others can tell whether it still lives in the same world.
package baseline

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
)

// Distribution is that of an input or output: of each of its numbers, called like a table's
// columns, input.3, or of all of them together where a row has more than 32.
type Distribution struct {
	Name      string    `json:"name"`
	Numbers   int       `json:"numbers"`
	NotFinite int       `json:"not_finite"` // NaN or infinity, and in none of what follows
	Mean      float64   `json:"mean"`
	Deviation float64   `json:"deviation"`
	Quantiles Quantiles `json:"quantiles"`
	Histogram []int     `json:"histogram"` // numbers in 20 ranges of the same width, from the least to the most
	// Columns are what drift is measured against. Each says itself what it is of. Early bundles have none.
	Columns []Column `json:"columns,omitempty"`
}

// Quantiles are the numbers below which such a share lies.
type Quantiles struct {
	Least  float64 `json:"0"`
	P1     float64 `json:"0.01"`
	P25    float64 `json:"0.25"`
	Median float64 `json:"0.5"`
	P75    float64 `json:"0.75"`
	P99    float64 `json:"0.99"`
	Most   float64 `json:"1"`
}

const (
	apart  = 32 // numbers of a row that are told one by one
	ranges = 20
)

// Measure has m answer samples and describes these and the answers.
func Measure(m serving.Model, samples [][]serving.Tensor) ([]Distribution, error) {
	return MeasureTable(m, samples, nil)
}

// MeasureTable is Measure for a model whose input is a table. For each column, categorical says whether
// its numbers stand for categories.
func MeasureTable(m serving.Model, samples [][]serving.Tensor, categorical []bool) ([]Distribution, error) {
	inputs, outputs := side{specs: m.Inputs(), table: categorical}, side{specs: m.Outputs(), output: true}
	for _, in := range samples {
		inputs.add(in)
		out, err := m.Run(in)
		if err != nil {
			return nil, fmt.Errorf("the baseline's samples: %w", err)
		}
		outputs.add(out)
	}
	inputs.chosen = influential(&inputs, &outputs)
	return append(inputs.describe(), outputs.describe()...), nil
}

// collection is numbers by what they are of, in the order in which they came.
type collection struct {
	names  []string
	values map[string][]float64
}

func (c *collection) add(tensors []serving.Tensor) {
	if c.values == nil {
		c.values = make(map[string][]float64)
	}
	for _, t := range tensors {
		if !Countable(t.Type) {
			continue
		}
		size := t.Type.Bytes()
		width := len(t.Data) / size / t.Rows()
		for i := 0; i < len(t.Data); i += size {
			name := t.Name
			if width > 1 && width <= apart {
				name = fmt.Sprintf("%s.%d", t.Name, i/size%width)
			}
			if _, known := c.values[name]; !known {
				c.names = append(c.names, name)
			}
			c.values[name] = append(c.values[name], number(t.Type, t.Data[i:]))
		}
	}
}

// number is the first of data, of the types that models have.
func number(t serving.Type, data []byte) float64 {
	switch t {
	case serving.FP32:
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(data)))
	case serving.FP64:
		return math.Float64frombits(binary.LittleEndian.Uint64(data))
	case serving.INT64:
		return float64(int64(binary.LittleEndian.Uint64(data)))
	case serving.INT32:
		return float64(int32(binary.LittleEndian.Uint32(data)))
	case serving.INT16:
		return float64(int16(binary.LittleEndian.Uint16(data)))
	case serving.UINT16:
		return float64(binary.LittleEndian.Uint16(data))
	case serving.UINT32:
		return float64(binary.LittleEndian.Uint32(data))
	case serving.UINT64:
		return float64(binary.LittleEndian.Uint64(data))
	case serving.INT8:
		return float64(int8(data[0]))
	}
	return float64(data[0])
}

func (c *collection) describe() []Distribution {
	out := make([]Distribution, len(c.names))
	for i, name := range c.names {
		out[i] = describe(name, c.values[name])
	}
	return out
}

// describe sorts x.
func describe(name string, x []float64) Distribution {
	d := Distribution{Name: name, Numbers: len(x), Histogram: make([]int, ranges)}
	x = slices.DeleteFunc(x, func(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) })
	d.NotFinite = d.Numbers - len(x)
	if len(x) == 0 {
		return d
	}
	slices.Sort(x)
	for _, v := range x {
		d.Mean += v / float64(len(x))
	}
	for _, v := range x {
		d.Deviation += (v - d.Mean) * (v - d.Mean) / float64(len(x))
	}
	d.Deviation = math.Sqrt(d.Deviation)
	at := func(share float64) float64 { return x[int(math.Round(share*float64(len(x)-1)))] }
	d.Quantiles = Quantiles{at(0), at(0.01), at(0.25), at(0.5), at(0.75), at(0.99), at(1)}
	width := (d.Quantiles.Most - d.Quantiles.Least) / ranges
	for _, v := range x {
		k := 0
		if width > 0 {
			k = min(int((v-d.Quantiles.Least)/width), ranges-1)
		}
		d.Histogram[k]++
	}
	return d
}

// Shift is how far the mean of d is from that of before, in standard deviations of before.
func (d Distribution) Shift(before Distribution) float64 {
	if d.Mean == before.Mean {
		return 0
	}
	return (d.Mean - before.Mean) / before.Deviation
}
