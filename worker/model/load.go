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

// A Part selects the weights that Load reads from a file, and the layer that receives them. The zero value loads
// the whole file into the whole model.
type Part struct {
	From   string   // the layer to read from the file; "" for the whole file
	Into   string   // the layer of the model to load into; "" for the whole model
	Except []string // layers or tensors of the model to skip, as patterns like those of Freeze
	// Transposed lists the model's layers whose matrices the file stores as out × in, like PyTorch's Linear.
	Transposed []string
}

// Load reads weights and running statistics from a safetensors file, matching tensors by name. The argument part
// can restrict it to some of the tensors (see [Part]). The selected tensors must have the same names and shapes in
// the file and in the model. Otherwise Load changes nothing and returns an error that lists all differences.
func (m *Model) Load(path string, part Part) error {
	if err := m.load(path, part); err != nil {
		return worker.BadInput(fmt.Errorf("loading %s: %w", path, err))
	}
	return nil
}

func (m *Model) load(path string, part Part) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return fmt.Errorf("is a directory: specify a file, such as %s/1/model.safetensors in a bundle", strings.TrimSuffix(path, "/"))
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
		// PyTorch's batch norms have a num_batches_tracked buffer, and gorun's don't.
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
		return fmt.Errorf("%s; use model.Part to rename, transpose or skip layers", strings.Join(found, "; "))
	}
	m.changed = true
	m.borrowFromGPU()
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

// differences lists the mismatches between the model's tensors and the file's. It deletes entries from given.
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
