package server

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
)

// rounded returns the tensors rounded according to Config.Round. It rounds copies, because watchers may still be
// reading the originals.
func (s *Server) rounded(tensors []serving.Tensor) []serving.Tensor {
	if s.config.Round == nil {
		return tensors
	}
	order := binary.LittleEndian
	single := func(x float32) float32 { return float32(s.round(float64(x))) }
	tensors = slices.Clone(tensors)
	for i := range tensors {
		t := &tensors[i]
		if t.Type != serving.FP64 && t.Type != serving.FP32 && t.Type != serving.FP16 && t.Type != serving.BF16 {
			continue
		}
		t.Data = slices.Clone(t.Data)
		for p := range slices.Chunk(t.Data, t.Type.Bytes()) {
			switch t.Type {
			case serving.FP64:
				order.PutUint64(p, math.Float64bits(s.round(math.Float64frombits(order.Uint64(p)))))
			case serving.FP32:
				order.PutUint32(p, math.Float32bits(single(math.Float32frombits(order.Uint32(p)))))
			case serving.FP16:
				order.PutUint16(p, uint16(kernels.ToF16(single(kernels.F16(order.Uint16(p)).Float32()))))
			default:
				order.PutUint16(p, uint16(kernels.ToBF16(single(kernels.BF16(order.Uint16(p)).Float32()))))
			}
		}
	}
	return tensors
}

// round rounds x according to Config.Round.
func (s *Server) round(x float64) float64 {
	if s.config.Round == nil {
		return x
	}
	scale := math.Pow10(*s.config.Round)
	whole := math.Round(x * scale)
	switch {
	case whole == 0:
		return 0 // -0 would reveal the sign
	case math.Abs(whole) < 1<<53:
		return whole / scale
	}
	return x // x is too large to have such digits, or is not finite
}
