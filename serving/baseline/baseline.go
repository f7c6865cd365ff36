// Package baseline (implementation detail) records the distributions of a model's inputs and outputs when the model is
// created. They are the reference for detecting data drift.
package baseline

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// A Distribution summarizes the values of an input or output. Each element of a row has its own Distribution, with
// a name such as input.3. If a row has more than 32 elements, a single Distribution covers all of them.
type Distribution struct {
	Name      string    `json:"name"`
	Numbers   int       `json:"numbers"`
	NotFinite int       `json:"not_finite"` // count of NaN and infinite values, which the fields below exclude
	Mean      float64   `json:"mean"`
	Deviation float64   `json:"deviation"`
	Quantiles Quantiles `json:"quantiles"`
	Histogram []int     `json:"histogram"` // counts in 20 equal-width bins from the minimum to the maximum
	// Columns are the reference for drift detection. Each names the tensor and statistic that it describes. Older
	// bundles have none.
	Columns []Column `json:"columns,omitempty"`
}

// Quantiles holds selected quantiles of a distribution.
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
	apart  = 32 // in rows of up to this many elements, each element gets its own Distribution
	ranges = 20
)

// Measure runs m on samples and returns the distributions of the inputs and outputs.
func Measure(m serving.Model, samples [][]serving.Tensor) ([]Distribution, error) {
	return MeasureTable(m, samples, nil)
}

// MeasureTable is like Measure, for a model with tabular input. categorical marks the columns that hold category
// indices.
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

// A collection gathers the elements of tensors, grouped by the name of the Distribution that will summarize them.
// Names are in order of first appearance.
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
			c.values[name] = append(c.values[name], numeric.At(t.Type, t.Data, i/size))
		}
	}
}

func (c *collection) describe() []Distribution {
	out := make([]Distribution, len(c.names))
	for i, name := range c.names {
		out[i] = describe(name, c.values[name])
	}
	return out
}

// describe returns the distribution of x. It sorts x in place.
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

// Shift returns how far the mean of d is from the mean of the earlier distribution, before, in units of the earlier
// standard deviation.
func (d Distribution) Shift(before Distribution) float64 {
	if d.Mean == before.Mean {
		return 0
	}
	return (d.Mean - before.Mean) / before.Deviation
}
