package trees

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker"
)

// withEffects target-encodes the categorical columns that have more categories than bins. It returns a fitter for
// the table with an extra column per encoding (see effect), or f if there are none. It is collective, and the first
// call is a session step.
func (f *fitter) withEffects() (*fitter, error) {
	wide := f.wideColumns()
	if len(wide) == 0 || len(f.history.rounds) > 0 { // training that started without effects continues without them
		return f, nil
	}
	name := "effects " + f.digest
	kept, err := f.Kept(name)
	if err != nil {
		return nil, err
	}
	if kept == nil {
		effects, err := f.estimateEffects(wide)
		if err != nil {
			return nil, err
		}
		kept = encodeEffects(effects)
		err = f.Sum(nil, func() worker.Progress {
			f.Keep(name, kept)
			return worker.Progress{What: "columns encoded", Done: len(wide), Of: len(wide), NoLoss: true, Samples: f.table.Rows()}
		})
		if err != nil {
			return nil, err
		}
	}
	effects, err := decodeEffects(kept, f.table.Columns())
	if err != nil || len(effects) == 0 {
		return f, worker.BadInput(err)
	}
	o := f.o
	training, err := f.widen(f.table, effects, true)
	if err == nil && o.Validation != nil {
		o.Validation, err = f.widen(o.Validation, effects, false)
	}
	if err != nil {
		return nil, err
	}
	widened, err := newFitter(f.executor, training, o, f.budget)
	if err != nil {
		return nil, err
	}
	widened.effects = effects
	return widened, nil
}

// widen returns t with an extra target-encoded column per effect. Training rows get out-of-fold values.
func (f *fitter) widen(t *table.Table, effects []effect, training bool) (*table.Table, error) {
	own := len(t.Columns())
	columns := slices.Clone(t.Columns())
	for _, e := range effects { // unnamed, so that Options.Increasing cannot match them
		columns = append(columns, table.Column{Min: slices.Min(e.values), Max: slices.Max(e.values)})
	}
	return t.Map(f.Session, fmt.Sprint("effects ", f.digest, training), columns, t.Sparse(), func(in table.Block, out *table.Block) {
		folds := foldsOf(nil, &in, f.o.Seed)
		if t.Sparse() {
			out.Starts = append(out.Starts, 0)
		}
		values := make([]float32, len(effects))
		for row, fold := range folds {
			if !training {
				fold = effectFolds
			}
			for i, e := range effects {
				values[i] = e.of(levelOf(&in, row, e.column, e.levels()))[fold]
			}
			if !t.Sparse() {
				to := out.Dense[row*len(columns):]
				copy(to[copy(to, in.Dense[row*own:][:own]):], values)
				continue
			}
			out.Index = append(out.Index, in.Index[in.Starts[row]:in.Starts[row+1]]...)
			out.Values = append(append(out.Values, in.Values[in.Starts[row]:in.Starts[row+1]]...), values...)
			for i := range effects {
				out.Index = append(out.Index, int32(own+i))
			}
			out.Starts = append(out.Starts, int32(len(out.Index)))
		}
	})
}

// encodeEffects serializes target encodings (effects) for the checkpointed state, as 32-bit words: their number,
// followed by the column, output and values of each.
func encodeEffects(effects []effect) []byte {
	le := binary.LittleEndian
	out := le.AppendUint32(nil, uint32(len(effects)))
	for _, e := range effects {
		out = le.AppendUint32(le.AppendUint32(out, uint32(e.column)), uint32(e.output))
		for _, value := range e.values {
			out = le.AppendUint32(out, math.Float32bits(value))
		}
	}
	return out
}

func decodeEffects(kept []byte, columns []table.Column) (effects []effect, err error) {
	r := reader{rest: kept}
	for n := r.uint32(); n > 0 && !r.broken; n-- {
		e := effect{column: int(r.uint32()), output: int(r.uint32())}
		if e.column < 0 || e.column >= len(columns) {
			r.broken = true
			break
		}
		e.values = make([]float32, (len(columns[e.column].Categories)+1)*(effectFolds+1))
		for i := range e.values {
			e.values[i] = r.float32()
		}
		effects = append(effects, e)
	}
	if r.broken {
		return nil, errors.New("the saved effects of categories are damaged: resume from another checkpoint, or start without --resume")
	}
	return effects, nil
}

// lookUpEffects returns the forest's ONNX graph, preceded by nodes that look up the target encodings (effects) and
// append them to the input columns. The lower branch is repeated for each target-encoded column. It selects the
// column, maps its category to an index, and looks that up in a table of shape [categories+1, effects]:
//
//	input ─┬──────────────────────────────────┬─ Concat ─ forest
//	       └─ Gather ─ LabelEncoder ─ Gather ─┘
func lookUpEffects(forest *onnx.Model, columns int, effects []effect) (*onnx.Model, error) {
	const widened = "widened"
	m := forest.Renamed(func(name string) string {
		if name == "input" {
			return widened
		}
		return name
	})
	m.Inputs = []onnx.Value{{Name: "input", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "N"}, {Size: columns}}}}
	var nodes []onnx.Node
	add := onnxbuild.Into(&nodes).Add
	across, parts := onnx.Attribute{Name: "axis", Value: int64(1)}, []string{"input"}
	for len(effects) > 0 {
		column, levels, n := effects[0].column, effects[0].levels(), 1
		for n < len(effects) && effects[n].column == column {
			n++
		}
		keys, indices, values := make([]float32, levels), make([]int64, levels), make([]float32, 0, levels*n)
		for l := range levels {
			keys[l], indices[l] = float32(l), int64(l)
			for _, e := range effects[:n] {
				values = append(values, e.of(l)[effectFolds])
			}
		}
		name := func(what string) string { return fmt.Sprintf("effects%d.%s", column, what) }
		m.Tensors = append(m.Tensors,
			onnx.Tensor{Name: name("column"), Type: onnx.Int64, Data: kernels.Of([]int64{int64(column)}).Bytes},
			onnx.Tensor{Name: name("table"), Type: onnx.Float32, Shape: []int{levels, n}, Data: kernels.Of(values).Bytes})
		cells := add("Gather", name("cells"), []string{"input", name("column")}, across)
		level := add("ai.onnx.ml.LabelEncoder", name("level"), []string{cells}, onnx.Attribute{Name: "keys_floats", Value: keys},
			onnx.Attribute{Name: "values_int64s", Value: indices}, onnx.Attribute{Name: "default_int64", Value: int64(levels - 1)})
		parts = append(parts, add("Gather", name("values"), []string{name("table"), level}))
		effects = effects[n:]
	}
	add("Concat", widened, parts, across)
	m.Nodes = append(nodes, m.Nodes...)
	return m, m.Check()
}
