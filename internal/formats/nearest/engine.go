package nearest

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/ml/hnsw"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
)

// engine is a serving.Engine for a nearest-neighbor [Index]. It answers queries with an approximate search of the
// HNSW graph, instead of running the exact search in the index's ONNX model.
type engine struct {
	index    *Index
	searcher *hnsw.Searcher
	query    []float32
}

// Engine returns an inference engine that answers nearest-neighbor queries by searching x's HNSW graph. The engine
// rejects queries that contain a NaN or an infinity.
func (x *Index) Engine() serving.Engine {
	return &engine{index: x, searcher: x.Graph.Searcher(), query: make([]float32, x.Graph.Vectors().Width)}
}

func (e *engine) Clone() serving.Engine { return e.index.Engine() }

func (e *engine) Inputs() []serving.Spec {
	return []serving.Spec{{Name: input, Type: serving.FP32, Shape: []int{serving.Open, len(e.query)}}}
}

func (e *engine) Outputs() []serving.Spec {
	kind := serving.INT64
	if e.index.Names != nil {
		kind = serving.BYTES
	}
	return []serving.Spec{
		{Name: neighbours, Type: kind, Shape: []int{serving.Open, e.index.K}},
		{Name: distances, Type: serving.FP32, Shape: []int{serving.Open, e.index.K}},
	}
}

func (e *engine) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	x, rows := e.index, in[0].Rows()
	who, far := make([]byte, 0, 8*rows*x.K), make([]byte, 0, 4*rows*x.K)
	for row := range rows {
		copy(kernels.Of(e.query).Bytes, in[0].Data[4*row*len(e.query):])
		found, err := e.searcher.Search(e.query, x.K, x.Effort)
		if err != nil {
			return nil, &serving.BadRequest{Err: fmt.Errorf("input %s, row %d of %d: %w", input, row+1, rows, err)}
		}
		for _, n := range found {
			far = binary.LittleEndian.AppendUint32(far, math.Float32bits(n.Distance))
			switch {
			case x.Names != nil:
				who = serving.AppendString(who, x.Names[n.Row])
			case x.Numbers != nil:
				who = binary.LittleEndian.AppendUint64(who, uint64(x.Numbers[n.Row]))
			default:
				who = binary.LittleEndian.AppendUint64(who, uint64(n.Row))
			}
		}
	}
	return []serving.Tensor{
		{Name: neighbours, Type: e.Outputs()[0].Type, Shape: []int{rows, x.K}, Data: who},
		{Name: distances, Type: serving.FP32, Shape: []int{rows, x.K}, Data: far},
	}, nil
}
