package nn

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/gorun-ml/gorun/worker/op"
)

// Summary writes a table of the network's layers to w. It shows each layer's number of trainable parameters and its
// output shape for one sample.
func Summary(w io.Writer, n Net) error {
	t := new(table)
	if _, err := n.Build(t, 1); err != nil {
		return err
	}
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "name\tlayer\tparameters\tresult\n\tinput\t\t%s\n", n.Input.By())
	for _, r := range t.rows {
		count := ""
		if r.params > 0 {
			count = strconv.Itoa(r.params)
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\n", r.path, r.layer, count, r.result[1:].By())
	}
	fmt.Fprintf(out, "\t\t%d\n", t.params)
	return out.Flush()
}

// table is the Backend of Summary. It collects the output shape and parameter count of each leaf layer.
type table struct {
	rows     []row
	params   int // total number of parameters
	reported int // number of parameters already attributed to rows
}

type row struct {
	path, layer string
	result      Shape
	params      int
}

func (t *table) Tensor(k Kind, _ string, s Shape, _ func([]float32)) (any, error) {
	if k == Param {
		t.params += s.Size()
	}
	return nil, nil
}

func (t *table) Op(op.Op, Shape, []Value) (any, error) { return nil, nil }

func (t *table) Learn(Value, []Value, Update) error { return nil }

func (t *table) applied(path string, l Layer, out Shape) {
	if n := len(t.rows); n > 0 && strings.HasPrefix(t.rows[n-1].path, path+".") && t.params == t.reported {
		return
	}
	t.rows = append(t.rows, row{path, title(l), out, t.params - t.reported})
	t.reported = t.params
}

// title returns a layer's type name, followed by its fused activation, if any.
func title(l Layer) string {
	if r, ok := l.(Recompute); ok {
		return title(r.Layer)
	}
	name := strings.TrimPrefix(fmt.Sprintf("%T", l), "nn.")
	if f, ok := l.(reluFuser); ok && f.endsInReLU() {
		name += " + ReLU"
	}
	return name
}
