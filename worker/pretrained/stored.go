package pretrained

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/nn"
)

var errInt8 = errors.New("File.Int8 is only for text generation: use File.BFloat16 to save memory")

// stored maps the network's weight names to a file's tensors. It implements nn.Weights.
type stored struct {
	file    *File
	half    bool
	int8    bool // only Read is allowed
	shapes  map[string]nn.Shape
	tensors map[string]checkpoint.Tensor // each Tensor.Name is the name in the file
	added   map[string]bool              // the tensor comes from the adapters

	embedding family.Embedding
	snapshot  *weights.Snapshot // nil if the weights are read through their mapping
}

func (f *File) stored(name func(string) (string, bool)) *stored {
	s := &stored{
		file: f, half: f.BFloat16, int8: f.Int8,
		shapes: map[string]nn.Shape{}, tensors: map[string]checkpoint.Tensor{}, added: map[string]bool{},
	}
	for _, own := range f.weights.Names() {
		if name, used := name(own); used {
			t, _ := f.weights.Tensor(own)
			s.put(name, t)
		}
	}
	s.embedding = f.family.Embedding()
	if _, used := name(s.embedding.Head); used && f.copiesHead {
		s.put(s.embedding.Head, s.tensors[s.embedding.Table])
	}
	return s
}

// put registers t as the stored value of the network's weight with the given name. An integer tensor, as in a
// quantized model, can't be a weight. Its type is appended to its name, so that it is reported as unused.
func (s *stored) put(name string, t checkpoint.Tensor) {
	switch t.Data.Type {
	case kernels.Float32, kernels.Float64, kernels.Float16, kernels.BFloat16:
	default:
		name = fmt.Sprintf("%s in %v", name, t.Data.Type)
	}
	s.shapes[name], s.tensors[name] = t.Shape, t
}

func (s *stored) Shapes() map[string]nn.Shape { return s.shapes }

// CopyInto implements weights.Copier.
func (s *stored) CopyInto(c *weights.Snapshot) { s.snapshot = c }

func (s *stored) Read(name string, to []float32) {
	set := s.file.weights
	if s.added[name] {
		set = s.file.adapter.weights
	}
	if s.snapshot != nil {
		s.snapshot.Read(set, s.tensors[name].Name, to)
		return
	}
	set.Read(s.tensors[name].Name, to)
}

func (s *stored) Share(name string) (x []float32, half bool, err error) {
	if s.int8 {
		return nil, false, errInt8
	}
	if s.added[name] { // these are small, except for a resized embedding
		x = make([]float32, s.shapes[name].Size())
		s.Read(name, x)
		return x, false, nil
	}
	v, err := s.converted(s.tensors[name].Name)
	if err != nil {
		return nil, false, err
	}
	return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: v.Bytes}), v.Type == kernels.BFloat16, nil
}

// converted returns the file's tensor with the given stored name, in the type that the network computes with.
func (s *stored) converted(name string) (kernels.Vector, error) {
	if s.snapshot != nil {
		return s.snapshot.Tensor(s.file.weights, name, matrixType(s.half))
	}
	set, err := s.file.shared(s.half)
	if err != nil {
		return kernels.Vector{}, err
	}
	t, _ := set.Tensor(name)
	return t.Data, nil
}

func matrixType(half bool) kernels.Type {
	if half {
		return kernels.BFloat16
	}
	return kernels.Float32
}

func (s *stored) Digest() (string, error) {
	digest, err := s.file.weights.Digest()
	if s.half {
		digest = "bfloat16:" + digest
	}
	return digest, err
}

// InBFloat16 reports whether all of the file's matrices are stored in bfloat16. If so, setting File.BFloat16 loses
// no precision.
func (f *File) InBFloat16() bool {
	for _, name := range f.weights.Names() {
		if t, _ := f.weights.Tensor(name); len(t.Shape) == 2 && t.Data.Type != kernels.BFloat16 {
			return false
		}
	}
	return true
}

// shared returns the model's weights in float32, with the matrices in bfloat16 if half is set. The ranks of a host
// share their memory, and each conversion is done once.
func (f *File) shared(half bool) (*weights.Set, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if set := f.converted[half]; set != nil {
		return set, nil
	}
	set, err := f.weights.As(matrixType(half), "")
	if err != nil {
		return nil, err
	}
	if f.converted == nil {
		f.converted = make(map[bool]*weights.Set)
	}
	f.converted[half] = set
	return set, nil
}
