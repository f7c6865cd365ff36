package model

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Part says which weights of a file go where in a model. The zero value is all of both.
type Part struct {
	From   string   // the layer of the file that is read; "" for the whole file
	Into   string   // the layer of the model that takes it; "" for the whole model
	Except []string // layers or tensors of the model that keep their values, named as for Freeze
	// Transposed names layers of the model whose matrices the file has as out × in, like torch's Linear.
	Transposed []string
}

// Load sets weights and running statistics to those of a safetensors file, by their names. Within the part,
// file and model must have the same names and shapes. Else nothing changes, and the error lists all differences.
func (m *Model) Load(path string, part Part) error {
	if err := m.load(path, part); err != nil {
		return worker.BadInput(fmt.Errorf("loading %s: %w", path, err))
	}
	return nil
}

func (m *Model) load(path string, part Part) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return fmt.Errorf("it is a folder: name a file, such as %s/1/model.safetensors of a bundle", strings.TrimSuffix(path, "/"))
	}
	all, err := m.outlines()
	if err != nil {
		return err
	}
	if part.Into != "" {
		if err := checkPatterns(all, []string{part.Into}); err != nil {
			return err
		}
	}
	stored, _, err := checkpoint.ReadModel(path)
	if err != nil {
		return err
	}
	given := map[string]checkpoint.Tensor{}
	for _, t := range stored {
		rest, within := strings.CutPrefix(t.Name, prefix(part.From))
		// torch's batch norms count their batches, and gorun's don't.
		if name := prefix(part.Into) + rest; within && !matches(part.Except, name) && !strings.HasSuffix(name, ".num_batches_tracked") {
			if len(t.Shape) == 2 && matches(part.Transposed, name) {
				t = transposed(t)
			}
			given[name] = t
		}
	}
	wanted := slices.DeleteFunc(all, func(t worker.Tensor) bool {
		if _, stored := given[t.Name]; !stored && slices.Contains(m.optional, t.Name) {
			return true
		}
		return !strings.HasPrefix(t.Name, prefix(part.Into)) || matches(part.Except, t.Name)
	})
	if found := differences(wanted, maps.Clone(given)); len(found) > 0 {
		return fmt.Errorf("%s; model.Part renames, transposes and leaves out layers", strings.Join(found, "; "))
	}
	m.changed = true
	for _, t := range wanted {
		m.set(t.Name, given[t.Name].Data)
	}
	return nil
}

func transposed(t checkpoint.Tensor) checkpoint.Tensor {
	rows, columns, width := t.Shape[0], t.Shape[1], t.Data.Type.Size()
	turned := make([]byte, len(t.Data.Bytes))
	for i := range rows * columns {
		copy(turned[(i%columns*rows+i/columns)*width:][:width], t.Data.Bytes[i*width:])
	}
	t.Shape, t.Data.Bytes = []int{columns, rows}, turned
	return t
}

func prefix(layer string) string {
	if layer == "" {
		return ""
	}
	return layer + "."
}

// differences lists why a file's tensors don't fit. It uses up given.
func differences(wanted []worker.Tensor, given map[string]checkpoint.Tensor) (found []string) {
	var missing []string
	for _, t := range wanted {
		switch g, ok := given[t.Name]; {
		case !ok:
			missing = append(missing, t.Name)
		case !slices.Equal(g.Shape, t.Shape):
			found = append(found, fmt.Sprintf("%s is %v in the file and %v in the model", t.Name, g.Shape, t.Shape))
		case !slices.Contains([]kernels.Type{kernels.Float32, kernels.Float64, kernels.Float16, kernels.BFloat16}, g.Data.Type):
			found = append(found, fmt.Sprintf("%s is %v in the file", t.Name, g.Data.Type))
		}
		delete(given, t.Name)
	}
	if len(missing) > 0 {
		found = append(found, "the file lacks "+strings.Join(missing, ", "))
	}
	if len(given) > 0 {
		found = append(found, "the model lacks "+strings.Join(slices.Sorted(maps.Keys(given)), ", "))
	}
	return found
}
