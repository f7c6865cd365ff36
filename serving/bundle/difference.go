package bundle

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Difference describes how two bundle versions differ. [Compare] returns it.
type Difference struct {
	From       Description `json:"from"`
	To         Description `json:"to"`
	Graph      bool        `json:"graph"`             // whether the nodes, inputs or outputs differ
	Weights    []Change    `json:"weights"`           // tensors that differ
	Metrics    []Measure   `json:"metrics"`           // metrics that differ
	Provenance []Fact      `json:"provenance"`        // provenance entries that differ
	Modules    []Fact      `json:"modules"`           // Go modules whose versions differ
	Columns    []Fact      `json:"columns,omitempty"` // table columns that one model lacks or parses differently
}

// A Change describes a tensor that differs between two versions. Norms are L2 norms. Why is set if the values
// cannot be compared: it is "added" or "gone", or it describes a change of shape or type.
type Change struct {
	Name     string  `json:"name"`
	Why      string  `json:"why,omitempty"`
	Norm     float64 `json:"norm"`     // norm of the old tensor
	Distance float64 `json:"distance"` // norm of the difference
	Most     float64 `json:"most"`     // largest absolute change of an element
}

// A Measure is a metric that differs between two versions. From or To is nil if that version lacks the metric.
type Measure struct {
	Name string   `json:"name"`
	From *float64 `json:"from"`
	To   *float64 `json:"to"`
}

// A Fact is a provenance entry, Go module version or table column that differs between two bundle versions. From or
// To is empty if that version lacks it.
type Fact struct {
	Name string `json:"name"`
	From string `json:"from"`
	To   string `json:"to"`
}

// Compare returns the differences between two versions, which may belong to different bundles.
func Compare(from string, fromVersion int, to string, toVersion int) (d Difference, err error) {
	if d.From, err = Describe(from, fromVersion); err != nil {
		return d, err
	}
	if d.To, err = Describe(to, toVersion); err != nil {
		return d, err
	}
	a, err := Load(from, fromVersion)
	if err != nil {
		return d, err
	}
	b, err := Load(to, toVersion)
	if err != nil {
		return d, err
	}
	d.Graph = !same(a, b)
	d.Weights = changes(a.Tensors, b.Tensors)
	for _, name := range union(d.From.Metrics, d.To.Metrics) {
		m := Measure{Name: name}
		was, had := d.From.Metrics[name]
		is, has := d.To.Metrics[name]
		if had {
			m.From = &was
		}
		if has {
			m.To = &is
		}
		if had != has || was != is {
			d.Metrics = append(d.Metrics, m)
		}
	}
	d.Provenance = facts(d.From.Provenance, d.To.Provenance)
	d.Modules = facts(d.From.Modules, d.To.Modules)
	d.Columns = columnChanges(d.From.Preprocessing, d.To.Preprocessing)
	return d, nil
}

// facts returns the entries that differ between the two maps, sorted by name.
func facts(from, to map[string]string) (differ []Fact) {
	for _, name := range union(from, to) {
		if was, is := from[name], to[name]; was != is {
			differ = append(differ, Fact{name, was, is})
		}
	}
	return differ
}

// union returns the sorted keys of both maps.
func union[V any](a, b map[string]V) []string {
	return slices.Compact(slices.Sorted(func(yield func(string) bool) {
		for _, m := range []map[string]V{a, b} {
			for k := range maps.Keys(m) {
				if !yield(k) {
					return
				}
			}
		}
	}))
}

// same reports whether two graphs are identical apart from their weights.
func same(a, b *onnx.Model) bool {
	outline := func(m *onnx.Model) string {
		return fmt.Sprintf("%v %v %v", m.Inputs, m.Outputs, m.Nodes)
	}
	return outline(a) == outline(b)
}

// changes lists the weight tensors that differ between an old version, a, and a new version, b. Tensors that only a
// has come last.
func changes(a, b []onnx.Tensor) (out []Change) {
	before := make(map[string]onnx.Tensor)
	for _, t := range a {
		before[t.Name] = t
	}
	for _, t := range b {
		was, ok := before[t.Name]
		delete(before, t.Name)
		if !ok {
			out = append(out, Change{Name: t.Name, Why: "added"})
		} else if c, differs := change(was, t); differs {
			out = append(out, c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		out = append(out, Change{Name: name, Why: "gone"})
	}
	return out
}

func change(a, b onnx.Tensor) (Change, bool) {
	c := Change{Name: a.Name}
	switch {
	case a.Type != b.Type:
		c.Why = fmt.Sprintf("%v, was %v", b.Type, a.Type)
	case !slices.Equal(a.Shape, b.Shape):
		c.Why = fmt.Sprintf("shape %v, was %v", b.Shape, a.Shape)
	case slices.Equal(a.Data, b.Data):
		return c, false
	case a.Type != onnx.Float32:
		c.Why = "other numbers"
	default:
		var norm, distance float64
		for i := 0; i < len(a.Data); i += 4 {
			x := float64(math.Float32frombits(binary.LittleEndian.Uint32(a.Data[i:])))
			y := float64(math.Float32frombits(binary.LittleEndian.Uint32(b.Data[i:])))
			norm += x * x
			distance += (y - x) * (y - x)
			c.Most = max(c.Most, math.Abs(y-x))
		}
		c.Norm, c.Distance = math.Sqrt(norm), math.Sqrt(distance)
	}
	return c, true
}
