package model

import "github.com/gorun-ml/gorun/kernels"

// Relocate replaces the memory of each parameter with the slice that move returns for it. It discards the compiled
// passes, so Compile must be called again.
func (m *Model) Relocate(move func([]float32) []float32) error {
	for i, t := range m.params {
		m.params[i].Data = kernels.Of(move(kernels.As[float32](t.Data)))
	}
	return m.ComputeOn(m.device)
}
