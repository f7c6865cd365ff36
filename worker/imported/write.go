package imported

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// With returns the ONNX file with its weights replaced by trained ones, such as those from Session.Trained. Nodes,
// names, inputs, outputs and dynamic dimensions are unchanged. To save a network that has additional layers, use
// package export instead.
func (f *File) With(trained []checkpoint.Tensor) ([]byte, error) {
	if len(trained) == 0 {
		return nil, errors.New("no weights were given to write into the file")
	}
	m := *f.model
	m.Tensors = slices.Clone(m.Tensors)
	for _, w := range trained {
		t := m.Tensor(w.Name)
		if t == nil || !f.trained[w.Name] || !slices.Equal(t.Shape, w.Shape) || w.Data.Type != kernels.Float32 {
			return nil, fmt.Errorf("the file has no weight %s of shape %v: use package export to save a network with additional layers", w.Name, w.Shape)
		}
		var err error
		if t.Data, err = binary.Append(nil, binary.LittleEndian, kernels.As[float32](w.Data)); err != nil {
			return nil, err
		}
	}
	return m.Renamed(func(name string) string { return or(f.renamed, name) }).Marshal()
}
