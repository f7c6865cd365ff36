package fused

import "github.com/gorun-ml/gorun/kernels/cuda"

var gpuRules = [...]cuda.SolverRule{
	Vanilla: cuda.SolverVanilla, Momentum: cuda.SolverMomentum, RMSProp: cuda.SolverAdaptive, AdaGrad: cuda.SolverAdaptive, Adam: cuda.SolverAdam,
}

// ForGPU returns the coefficients with which the GPU kernel for type T computes the same bits as the CPU's.
func ForGPU[T float](u *Update) cuda.SolverStep {
	c := newCoefficients[T](u)
	return cuda.SolverStep{
		Rule: gpuRules[u.Rule], UseL1: c.useL1, UseL2: c.useL2, UseBatch: c.useBatch, UseClip: c.useClip,
		Rate: float64(c.rate), L1: float64(c.l1), L2: float64(c.l2), PerBatch: float64(c.perBatch), Clip: float64(c.high),
		Beta1: float64(c.beta1), Fresh1: float64(c.fresh1), Beta2: float64(c.beta2), Fresh2: float64(c.fresh2),
		Unbias1: float64(c.unbias1), Unbias2: float64(c.unbias2), Epsilon: float64(c.epsilon),
	}
}
