package imported

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// With is the file with weights that were trained, such as a Session's Trained. Nodes, names, inputs and
// outputs stay as they were, open dimensions too. A network with layers of its own is saved by package
// export instead.
func (f *File) With(trained []checkpoint.Tensor) ([]byte, error) {
	if len(trained) == 0 {
		return nil, errors.New("no weights were given to write into the file")
	}
	m := *f.model
	m.Tensors = slices.Clone(m.Tensors)
	for _, w := range trained {
		t := m.Tensor(w.Name)
		if t == nil || !f.trained[w.Name] || !slices.Equal(t.Shape, w.Shape) || w.Data.Type != kernels.Float32 {
			return nil, fmt.Errorf("the file has no weight %s of shape %v: save a network with layers of its own by package export", w.Name, w.Shape)
		}
		var err error
		if t.Data, err = binary.Append(nil, binary.LittleEndian, kernels.As[float32](w.Data)); err != nil {
			return nil, err
		}
	}
	return m.Renamed(func(name string) string { return or(f.renamed, name) }).Marshal()
}
