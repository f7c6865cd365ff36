package server

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// rounded returns the tensors rounded according to Config.Round. It rounds copies, because watchers may still be
// reading the originals.
func (s *Server) rounded(tensors []serving.Tensor) []serving.Tensor {
	if s.config.Round == nil {
		return tensors
	}
	tensors = slices.Clone(tensors)
	for i, t := range tensors {
		if !numeric.IsFloat(t.Type) {
			continue
		}
		data := make([]byte, 0, len(t.Data))
		for k := range t.Type.Count(t.Data) {
			data = numeric.AppendFloat(t.Type, data, s.round(numeric.At(t.Type, t.Data, k)))
		}
		tensors[i].Data = data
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
