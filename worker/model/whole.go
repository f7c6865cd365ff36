package model

import (
	"cmp"
	"fmt"

	"github.com/gorun-ml/gorun/worker"
)

// Outline is the names and shapes of Params and then Buffers in the whole model. They may have no memory.
func (m *Model) Outline() ([]worker.Tensor, error) { return m.outlines() }

// WholeBy says where the whole weights of a divided model come from. While it has them, Compile, Rows, Inputs,
// Mask, Forward, Score and Backward are those of the whole model. Params and Buffers stay this rank's.
func (m *Model) WholeBy(whole func() ([]worker.Tensor, error)) {
	if m.gathered != nil {
		_ = m.gathered.batch.close() // on the processor, where that only frees memory
	}
	m.wholeBy, m.gathered = whole, nil
}

// whole is the model that the program's calls are for, compiled for so many rows or, with 0, as it was
// or as this part is. It is nil where they are for m itself.
func (m *Model) whole(rows int) (*Model, error) {
	if m.wholeBy == nil {
		return nil, nil
	}
	tensors, err := m.wholeBy()
	if tensors == nil {
		return nil, err
	}
	if m.gathered == nil {
		if m.gathered, err = m.assemble(tensors); err != nil {
			return nil, err
		}
	}
	if rows == 0 && m.gathered.Rows() == 0 {
		rows = m.batch.rows
	}
	if rows > 0 {
		if err := m.gathered.Compile(rows); err != nil {
			return nil, err
		}
	}
	return m.gathered, nil
}

// meant is the model that a pass is of: the whole, or m.
func (m *Model) meant() (*Model, error) {
	w, err := m.whole(0)
	return cmp.Or(w, m), err
}

// shown is meant for methods that can't fail. Where the whole is refused it is m, and Forward says why.
func (m *Model) shown() *Model {
	if m.batch.rows == 0 && m.gathered == nil {
		return m
	}
	w, _ := m.meant()
	return w
}

// assemble makes the whole model, in the memory of its tensors.
func (m *Model) assemble(tensors []worker.Tensor) (*Model, error) {
	w := &Model{device: m.host, host: m.host}
	if err := w.become(m.described().whole()); err != nil {
		return nil, err
	}
	params := len(w.params)
	if all := params + len(w.states); all != len(tensors) {
		return nil, fmt.Errorf("the ranks have %d tensors, and the whole model has %d", len(tensors), all)
	}
	w.params, w.states, w.unfilled = tensors[:params:params], tensors[params:], nil
	if o := w.network.source; o != nil {
		w.states = replaced(w.states, o.boundStates())
	}
	return w, nil
}
