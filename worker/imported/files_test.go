package imported

import (
	"archive/tar"
	"encoding/binary"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/klauspost/compress/zstd"
)

// folder is files by their names within it.
type folder map[string][]byte

// folders are those in the one folder of an archive.
func folders(t testing.TB, archive string) map[string]folder {
	t.Helper()
	z := must(zstd.NewReader(must(os.Open(archive)), zstd.WithDecoderMaxWindow(1<<30)))
	defer z.Close()
	all := make(map[string]folder)
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		if parts := strings.SplitN(h.Name, "/", 3); h.Typeflag == tar.TypeReg && len(parts) == 3 {
			if all[parts[1]] == nil {
				all[parts[1]] = make(folder)
			}
			all[parts[1]][parts[2]] = must(io.ReadAll(r))
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func tensor(name string, shape []int, x ...float32) onnx.Tensor {
	return onnx.Tensor{Name: name, Type: onnx.Float32, Shape: shape, Data: must(binary.Append(nil, binary.LittleEndian, x))}
}

// whole is the network of all of a file, trained by its squared error.
func whole(f *File) nn.Net {
	return nn.Net{Input: f.Input(), Layer: f.Layer(), Loss: nn.SquaredError{}}
}

// fed is a model for so many rows that has its input, and its target if one is given.
func fed(net nn.Net, rows int, batch ...[]float32) (*model.Model, error) {
	m, err := model.Of(net)
	if err == nil {
		err = m.Compile(rows)
	}
	if err != nil {
		return nil, err
	}
	for i, x := range batch {
		copy(kernels.As[float32](m.Inputs()[i].Data), x)
	}
	return m, nil
}

func outputs(m *model.Model) []float32 { return kernels.As[float32](must(m.Forward()).Data) }

// gradients are those of the parameters, by their names.
func gradients(m *model.Model) map[string][]float32 {
	params, all := m.Params(), make(map[string][]float32)
	must(m.Backward(func(i int, grad []float32) { all[params[i].Name] = append([]float32{}, grad...) }))
	return all
}
