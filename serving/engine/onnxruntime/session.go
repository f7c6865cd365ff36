package onnxruntime

import (
	"fmt"
	"runtime"
	"sync"
	"unsafe"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Session is a model loaded into ONNX Runtime. It is safe for concurrent use.
type Session struct {
	library *Library
	handle  uintptr
	model   *onnx.Model
	inputs  []serving.Spec
	outputs []serving.Spec
	names   []*byte // input and output names, as C strings
	single  bool    // the model takes exactly one row
	closing sync.Once
}

// Load creates a Session from the contents of a model file. It is an engine.Opener.
func (l *Library) Load(file []byte) (serving.Engine, error) {
	m, err := onnx.Parse(file)
	if err != nil {
		return nil, err
	}
	s := &Session{library: l, model: m}
	if s.inputs, err = engine.Inputs(m); err != nil {
		return nil, err
	}
	for _, v := range m.Inputs {
		s.single = s.single || v.Shape[0].Name == ""
	}
	for _, v := range m.Outputs {
		spec, err := engine.Spec(v)
		if err != nil {
			return nil, fmt.Errorf("output %w", err)
		}
		s.outputs = append(s.outputs, spec)
	}
	answer.Annotate(m, s.outputs)
	var options uintptr
	if err := l.call(createSessionOptions, uintptr(unsafe.Pointer(&options))); err != nil {
		return nil, err
	}
	defer l.release(releaseSessionOptions, options)
	if err := l.call(setIntraOpNumThreads, options, uintptr(l.threads)); err != nil {
		return nil, err
	}
	if err := l.call(createSessionFromArray, l.env, uintptr(unsafe.Pointer(&file[0])), uintptr(len(file)),
		options, uintptr(unsafe.Pointer(&s.handle))); err != nil {
		return nil, err
	}
	for _, spec := range append(s.inputs[:len(s.inputs):len(s.inputs)], s.outputs...) {
		s.names = append(s.names, &append([]byte(spec.Name), 0)[0])
	}
	return s, nil
}

// Clone returns s itself, since a session is safe for concurrent use.
func (s *Session) Clone() serving.Engine { return s }

// Inputs returns the specs of the model's inputs.
func (s *Session) Inputs() []serving.Spec { return s.inputs }

// Outputs returns the specs of the model's outputs.
func (s *Session) Outputs() []serving.Spec { return s.outputs }

// Mixes reports whether the output for one row may depend on other rows in the batch.
func (s *Session) Mixes() bool { return engine.Mixes(s.model) }

// Close frees the model. The session must not be used afterward.
func (s *Session) Close() {
	s.closing.Do(func() { s.library.release(releaseSession, s.handle) })
}

// Run runs the model on a batch, row by row if the model takes only one row. The result is newly allocated.
func (s *Session) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	rows := in[0].Rows()
	if !s.single || rows == 1 {
		return s.compute(in)
	}
	var all []serving.Tensor
	row := make([]serving.Tensor, len(in))
	for i := range rows {
		for k := range in {
			row[k] = in[k].Part(i, i+1)
		}
		out, err := s.compute(row)
		if err == nil {
			all, err = perrow.Append(all, out, rows)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (s *Session) compute(in []serving.Tensor) ([]serving.Tensor, error) {
	out := make([]serving.Tensor, len(s.outputs))
	for i, spec := range s.outputs {
		shape := append([]int{in[0].Rows()}, spec.Shape[1:]...)
		out[i] = serving.Tensor{Name: spec.Name, Type: spec.Type, Shape: shape, Data: make([]byte, shape[0]*spec.Row()*spec.Type.Bytes())}
	}
	var pinned runtime.Pinner // the library holds raw addresses
	defer pinned.Unpin()
	values := make([]uintptr, 0, len(in)+len(out))
	defer func() {
		for _, v := range values {
			s.library.release(releaseValue, v)
		}
	}()
	for _, all := range [][]serving.Tensor{in, out} {
		for i := range all {
			v, err := s.library.tensor(&all[i], &pinned)
			if err != nil {
				return nil, err
			}
			values = append(values, v)
		}
	}
	n := len(in)
	return out, s.library.call(run, s.handle, 0,
		uintptr(unsafe.Pointer(&s.names[0])), uintptr(unsafe.Pointer(&values[0])), uintptr(n),
		uintptr(unsafe.Pointer(&s.names[n])), uintptr(len(out)), uintptr(unsafe.Pointer(&values[n])))
}

// types maps tensor types to ONNX element types.
var types = map[serving.Type]onnx.Type{serving.FP32: onnx.Float32, serving.INT32: onnx.Int32, serving.INT64: onnx.Int64}

// tensor wraps t's memory in an OrtValue, which is valid until pinned is unpinned.
func (l *Library) tensor(t *serving.Tensor, pinned *runtime.Pinner) (value uintptr, err error) {
	data := t.Data
	if uintptr(unsafe.Pointer(&data[0]))%uintptr(t.Type.Bytes()) != 0 { // data within a request may be unaligned
		data = append([]byte(nil), data...)
	}
	pinned.Pin(&data[0])
	err = l.call(createTensorWithDataAsOrtValue, l.memory,
		uintptr(unsafe.Pointer(&data[0])), uintptr(len(data)),
		uintptr(unsafe.Pointer(&t.Shape[0])), uintptr(len(t.Shape)), uintptr(types[t.Type]), uintptr(unsafe.Pointer(&value)))
	return value, err
}
