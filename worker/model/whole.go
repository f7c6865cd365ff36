package model

import (
	"cmp"
	"fmt"

	"github.com/gorun-ml/gorun/worker"
)

// Outline returns the names and shapes of the full model's Params, followed by its Buffers. The tensors may be
// unallocated.
func (m *Model) Outline() ([]worker.Tensor, error) { return m.outlines() }

// WholeBy sets the function that provides the full weights of a partitioned model. While that function returns
// weights, Compile, Rows, Inputs, Mask, Forward, Score and Backward operate on the full model. Params and Buffers
// still return this rank's tensors.
func (m *Model) WholeBy(whole func() ([]worker.Tensor, error)) {
	if m.gathered != nil {
		_ = m.gathered.batch.close() // on the CPU, close only frees memory
	}
	m.wholeBy, m.gathered = whole, nil
}

// whole returns the full model, built from the weights that were gathered from all ranks (see WholeBy). It returns
// nil if the user's calls should go to m itself. The full model is compiled for a batch size of rows. If rows is 0,
// it keeps its current batch size, or uses that of m if it has not been compiled yet.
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

// active returns the model that runs a pass: the gathered full model if there is one, or else m.
func (m *Model) active() (*Model, error) {
	w, err := m.whole(0)
	return cmp.Or(w, m), err
}

// activeOrSelf is like active, for methods that cannot return an error. If the full model is unavailable, it
// returns m, and Forward reports the error.
func (m *Model) activeOrSelf() *Model {
	if m.batch.rows == 0 && m.gathered == nil {
		return m
	}
	w, _ := m.active()
	return w
}

// assemble builds the full model on the memory of the given tensors.
func (m *Model) assemble(tensors []worker.Tensor) (*Model, error) {
	w := &Model{device: m.host, host: m.host}
	if err := w.setNetwork(m.described().whole()); err != nil {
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
