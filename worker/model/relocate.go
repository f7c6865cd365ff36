package model

import "github.com/gorun-ml/gorun/kernels"

// Relocate has the parameters lie where move says from now on. What was compiled before is gone: call Compile.
func (m *Model) Relocate(move func([]float32) []float32) error {
	for i, t := range m.params {
		m.params[i].Data = kernels.Of(move(kernels.As[float32](t.Data)))
	}
	return m.ComputeOn(m.device)
}
