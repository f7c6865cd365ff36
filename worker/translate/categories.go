package translate

import (
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// categories returns the translators of the ONNX-ML operators that look up categorical values, such as
// LabelEncoder.
func categories() family {
	return family{
		"ai.onnx.ml.LabelEncoder":   labelEncoder,
		"ai.onnx.ml.CategoryMapper": categoryMapper,
		"ai.onnx.ml.OneHotEncoder":  oneHotEncoder,
		// ZipMap converts a row of scores to a map keyed by class name. Here the result stays a row, in the order
		// of the node's class labels.
		"ai.onnx.ml.ZipMap": func(g *graph, n *onnx.Node) error {
			v, err := g.in(n, 0)
			return g.result(n, v, err)
		},
	}
}

// A dictionary is the lookup table of a LabelEncoder or CategoryMapper node. It maps keys to values, with a default
// for unknown keys.
type dictionary struct {
	index  index
	keys   onnx.Type
	values Value // one per key, followed by the default value
}

// An index maps keys to their positions in a list. If a key is repeated, the last position wins.
type index struct {
	whole map[int64]int // integers and string IDs
	real  map[float64]int
	nan   int // position of the NaN key, which a map cannot hold, or -1
	held  Held
	size  int // length of the list
}

// indexOf builds the index of a constant list of keys.
func (g *graph) indexOf(keys Value) (p index, err error) {
	p = index{held: Whole, nan: -1, size: keys.Shape.Size()}
	if floating(keys.Type) {
		p.held = Double
	}
	if keys, err = g.as(keys, p.held); err != nil {
		return p, err
	}
	if p.held == Whole {
		p.whole = make(map[int64]int)
		for i, k := range numbers[int64](keys.data) {
			p.whole[k] = i
		}
		return p, nil
	}
	p.real = make(map[float64]int)
	for i, k := range numbers[float64](keys.data) {
		switch {
		case k == k:
			p.real[k] = i
		case g.model.Set("ai.onnx.ml") >= 4: // earlier opsets do not match NaN keys
			p.nan = i
		}
	}
	return p, nil
}

// each looks up every element of data, and calls f with the element's index and its position in the key list, or -1
// if it is not a key. The storage type of data must be p.held.
func (p *index) each(data []float32, f func(i, place int)) {
	if p.held == Whole {
		for i, k := range numbers[int64](data) {
			place, ok := p.whole[k]
			if !ok {
				place = -1
			}
			f(i, place)
		}
		return
	}
	for i, k := range numbers[float64](data) {
		place, ok := p.real[k]
		switch {
		case k != k:
			place = p.nan
		case !ok:
			place = -1
		}
		f(i, place)
	}
}

// labelEncoder translates LabelEncoder, which has lists of keys and values of any type. Its first version has only
// a list of strings, whose indices are the integer values.
func labelEncoder(g *graph, n *onnx.Node) error {
	return g.translated(n, func() (*dictionary, error) {
		if classes, ok := n.Attribute("classes_strings").([]string); ok {
			places := make([]int64, len(classes))
			for i := range places {
				places[i] = int64(i)
			}
			return g.either(n, places, classes)
		}
		keys, err := g.listed(n, "keys_strings", "keys_int64s", "keys_floats", "keys_tensor")
		if err != nil {
			return nil, err
		}
		values, err := g.listed(n, "values_strings", "values_int64s", "values_floats", "values_tensor")
		if err != nil {
			return nil, err
		}
		otherwise := g.otherwise(n, values.Type)
		if n.Attribute("default_tensor") != nil {
			if otherwise, err = g.listed(n, "default_tensor"); err != nil {
				return nil, err
			}
		}
		return g.dictionary(keys, values, otherwise)
	})
}

// categoryMapper translates CategoryMapper. It maps strings to integers or the reverse, depending on the input
// type.
func categoryMapper(g *graph, n *onnx.Node) error {
	return g.translated(n, func() (*dictionary, error) {
		numbers, _ := n.Attribute("cats_int64s").([]int64)
		texts, _ := n.Attribute("cats_strings").([]string)
		return g.either(n, numbers, texts)
	})
}

// either returns a dictionary from texts to numbers if n's input is a string, and the reverse otherwise.
func (g *graph) either(n *onnx.Node, numbers []int64, texts []string) (*dictionary, error) {
	x, err := g.in(n, 0)
	if err != nil {
		return nil, err
	}
	strings := make([]int64, len(texts))
	for i, s := range texts {
		strings[i] = g.constants.Text(s)
	}
	from, to := constantOf(onnx.String, op.Shape{len(texts)}, strings...), constantOf(onnx.Int64, op.Shape{len(numbers)}, numbers...)
	if x.Type != onnx.String {
		from, to = to, from
	}
	return g.dictionary(from, to, g.otherwise(n, to.Type))
}

// otherwise returns the value of type t that the lookup node n, such as a LabelEncoder, outputs for unknown keys.
func (g *graph) otherwise(n *onnx.Node, t onnx.Type) Value {
	switch {
	case t == onnx.String:
		return constantOf(t, nil, g.constants.Text(text(n, "default_string", "_Unused")))
	case isInteger(t):
		return constantOf(onnx.Int64, nil, int64(integer(n, "default_int64", -1)))
	}
	return constantOf(onnx.Float32, nil, float(n, "default_float", 0))
}

// listed returns the first of the named attributes that n has, as a constant.
func (g *graph) listed(n *onnx.Node, names ...string) (Value, error) {
	for _, name := range names {
		if x := n.Attribute(name); x != nil {
			return g.constants.of(&onnx.Node{Attributes: []onnx.Attribute{{Name: name, Value: x}}})
		}
	}
	return Value{}, fmt.Errorf("the node has none of the attributes %v", names)
}

func (g *graph) dictionary(keys, values, otherwise Value) (d *dictionary, err error) {
	if keys.Shape.Size() != values.Shape.Size() || otherwise.Shape.Size() != 1 {
		return nil, fmt.Errorf("%d keys and %d values", keys.Shape.Size(), values.Shape.Size())
	}
	d = &dictionary{keys: keys.Type}
	if d.index, err = g.indexOf(keys); err != nil {
		return nil, err
	}
	if otherwise, err = g.cast(otherwise, values.Type); err != nil {
		return nil, err
	}
	if otherwise, err = g.reshape(otherwise, op.Shape{1}); err != nil {
		return nil, err
	}
	d.values, err = g.concat(0, values, otherwise)
	return d, err
}

// translated translates a node that maps each element of its input through a dictionary. The function argument
// builds the dictionary, and is called once per node.
func (g *graph) translated(n *onnx.Node, of func() (*dictionary, error)) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	d, err := once(g, n, of)
	if err != nil {
		return err
	}
	if (x.Type == onnx.String) != (d.keys == onnx.String) || floating(x.Type) != floating(d.keys) {
		return fmt.Errorf("the input is %v, the keys are %v", x.Type, d.keys)
	}
	if x, err = g.as(x, d.index.held); err != nil {
		return err
	}
	values, width := d.values.data, len(d.values.data)/d.values.Shape.Size()
	run := func(c *op.Call) {
		d.index.each(c.In[0].Data, func(i, place int) {
			if place < 0 {
				place = len(values)/width - 1
			}
			copy(c.Out.Data[i*width:][:width], values[place*width:])
		})
	}
	v, err := g.mapped(x, "look up", d.values.Type, run, d.values.Held)
	return g.result(n, v, err)
}

// oneHotEncoder translates OneHotEncoder, which has one output column per category.
func oneHotEncoder(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	p, err := once(g, n, func() (*index, error) {
		keys, err := g.listed(n, "cats_strings", "cats_int64s")
		if err != nil {
			return nil, err
		}
		if keys.Shape.Size() == 0 || (keys.Type == onnx.String) != (x.Type == onnx.String) {
			return nil, fmt.Errorf("the input is %v, there are %d categories of %v", x.Type, keys.Shape.Size(), keys.Type)
		}
		p, err := g.indexOf(keys)
		return &p, err
	})
	if err != nil {
		return err
	}
	if x.Type != onnx.String { // truncate floating-point inputs
		if x, err = g.cast(x, onnx.Int64); err != nil {
			return err
		}
	}
	if x, err = g.as(x, Whole); err != nil {
		return err
	}
	count, strict := p.size, integer(n, "zeros", 1) == 0
	run := func(c *op.Call) {
		clear(c.Out.Data)
		p.each(c.In[0].Data, func(i, place int) {
			if place >= 0 {
				c.Out.Data[i*count+place] = 1
			} else if strict {
				panic(op.Unknown("a category that the model doesn't know"))
			}
		})
	}
	ties := [][]int{identity(len(x.Shape))}
	v, err := g.compute("one hot", Value{Type: onnx.Float32, Shape: append(x.Shape[:len(x.Shape):len(x.Shape)], count)}, ties, run, x)
	return g.result(n, v, err)
}
