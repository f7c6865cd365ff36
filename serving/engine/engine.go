// Package engine runs ONNX models with gorun's own operators, without external libraries. It is the default
// inference engine of `gorun serve`. Start with [Open] or [Load].
//
// In `gorun serve` and in the ranks of a job, a run also uses idle cores. In other programs it uses one thread.
//
// All engines of a process share their working memory. A run takes what its intermediate results need at their peak,
// and waits or fails if the host, the cgroup or an rlimit doesn't leave that much.
package engine

import (
	"errors"
	"fmt"
	"math/bits"

	"github.com/gorun-ml/gorun/internal/formats/nearest"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving"
	answers "github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// An Engine is a loaded model that is ready for inference. It must be used by one goroutine at a time. Clone
// creates additional engines that share the weights.
type Engine struct {
	model *loaded
	work  op.Workspace
	last  instance
}

// An Opener creates an engine from the contents of a model file, using this package or another runtime.
type Opener func(file []byte) (serving.Engine, error)

// Open is the Opener for the built-in engine. A nearest-neighbor model is served from the search graph embedded in
// it.
func Open(file []byte) (serving.Engine, error) {
	if err := ram.Check(int64(len(file))); err != nil {
		return nil, fmt.Errorf("loading the model %w: allow more memory", err)
	}
	m, err := onnx.Parse(file)
	if err != nil {
		return nil, err
	}
	if index, err := nearest.Read(m); err != nil {
		return nil, err
	} else if index != nil {
		return index.Engine(), nil
	}
	e, err := Load(m)
	if err != nil {
		return nil, err
	}
	return e, nil
}

// Load returns an engine for m, or an error if m uses an unsupported feature.
func Load(m *onnx.Model) (*Engine, error) {
	l, err := load(m)
	if err != nil {
		return nil, err
	}
	answers.Annotate(l.onnx, l.outputs)
	return &Engine{model: l}, nil
}

// Clone returns another engine for the same model.
func (e *Engine) Clone() serving.Engine { return &Engine{model: e.model} }

// Inputs returns the specs of the model's inputs.
func (e *Engine) Inputs() []serving.Spec { return e.model.inputs }

// Outputs returns the specs of the model's outputs.
func (e *Engine) Outputs() []serving.Spec { return e.model.outputs }

// Mixes reports whether the output for one row may depend on other rows in the batch. If so, requests from
// different clients must not be batched together.
func (e *Engine) Mixes() bool { return e.model.mixes() }

// Run runs the model on a batch. The result is newly allocated. A large batch is computed in parts, unless its rows
// depend on each other. What cannot be divided and doesn't fit into memory gets a [serving.BadRequest].
func (e *Engine) Run(in []serving.Tensor) (out []serving.Tensor, err error) {
	if e.model.mixes() {
		out, err = e.run(in, 0, 0)
	} else {
		out, err = e.runInParts(in)
	}
	if short := (*ram.ShortageError)(nil); errors.As(err, &short) {
		err = &serving.BadRequest{Err: fmt.Errorf("input %s of shape %v %w: use a smaller input, or allow more memory", in[0].Name, in[0].Shape, short)}
	}
	return out, err
}

// Batching stops paying long before memory runs out.
const (
	partBytes   = 128 << 20 // the working memory at which a batch is divided
	paddedBytes = 256 << 10 // the working memory of a row above which padding costs more than a further run
)

// runInParts runs the model on independent rows. Every part has a power of two of rows, so that few sizes need
// compiling. Cheap rows are padded to reach it.
func (e *Engine) runInParts(in []serving.Tensor) (out []serving.Tensor, err error) {
	rows := in[0].Rows()
	if rows == 1 {
		return e.run(in, 1, 1)
	}
	most, pad := 1, false
	if e.model.mode == batched {
		two, err := e.model.program(in, 2)
		if err == nil {
			row := max(two.workingBytes()/2, 1)
			most, pad = floorPowerOfTwo(int(max(partBytes/row, 1))), row <= paddedBytes
		}
	}
	part := make([]serving.Tensor, len(in))
	for at := 0; at < rows; {
		n := min(most, rows-at)
		if !pad {
			n = floorPowerOfTwo(n)
		}
		for i := range in {
			part[i] = in[i].Part(at, at+n)
		}
		result, err := e.run(part, n, floorPowerOfTwo(2*n-1))
		if n > 1 && errors.As(err, new(*ram.ShortageError)) {
			most = floorPowerOfTwo(n - 1)
			continue
		}
		if err == nil {
			out, err = perrow.Append(out, result, rows)
		}
		if err != nil {
			return nil, err
		}
		at += n
	}
	return out, nil
}

func floorPowerOfTwo(n int) int { return 1 << (bits.Len(uint(n)) - 1) }

// Mixes reports whether m's output for one row may depend on other rows in the batch. It also returns true if this
// engine cannot load m.
func Mixes(m *onnx.Model) bool {
	l, err := load(m)
	return err != nil || l.mixes()
}

func (l *loaded) mixes() bool { return l.mode == whole || l.mode == perRequest }
