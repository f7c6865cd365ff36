package cuda

import "math"

// A SolverRule is the formula of one of gorgonia's solvers, which differ from those of package optim.
type SolverRule int

// In the formulas, g is the gradient after the options of SolverStep.
const (
	SolverVanilla  SolverRule = iota // w += Rate·g
	SolverMomentum                   // m = Beta1·m + Rate·g, w += m
	SolverAdaptive                   // RMSProp and AdaGrad: m = Beta1·m + Fresh1·g², w += Rate·g / √(m + Epsilon)
	SolverAdam                       // w += Rate·Unbias1·m / (√(Unbias2·v) + Epsilon)
)

// A SolverStep holds the coefficients for one step of a gorgonia solver.
type SolverStep struct {
	Rule                            SolverRule
	UseL1, UseL2, UseBatch, UseClip bool

	Rate                         float64 // the negated learning rate
	L1, L2, PerBatch, Clip       float64
	Beta1, Fresh1, Beta2, Fresh2 float64 // the weights of the old and new values in the moments m and v
	Unbias1, Unbias2, Epsilon    float64
}

// Solver32 applies u to n float32 weights w, with the gradient g. A moment that the rule doesn't use may be 0.
func Solver32(s *Stream, u SolverStep, w, g, m, v Pointer, n int) error {
	list := append(s.list[:0], at(w), at(g), at(m), at(v), size(n))
	return s.launch("solverFloat32", s.over(n), u.appendTo(list, func(x float64) argument { return number(float32(x)) })...)
}

// Solver64 is like Solver32, for float64. It also stores the new weights in narrow, rounded to float32.
func Solver64(s *Stream, u SolverStep, narrow, w, g, m, v Pointer, n int) error {
	list := append(s.list[:0], at(narrow), at(w), at(g), at(m), at(v), size(n))
	return s.launch("solverFloat64", s.over(n), u.appendTo(list, func(x float64) argument { return argument{bits: math.Float64bits(x)} })...)
}

// appendTo appends the fields of the kernels' struct Step.
func (u *SolverStep) appendTo(list []argument, encode func(float64) argument) []argument {
	list = append(list, argument{bits: uint64(u.Rule)}, whether(u.UseL1), whether(u.UseL2), whether(u.UseBatch), whether(u.UseClip))
	for _, x := range [...]float64{u.Rate, u.L1, u.L2, u.PerBatch, u.Clip, u.Beta1, u.Fresh1, u.Beta2, u.Fresh2, u.Unbias1, u.Unbias2, u.Epsilon} {
		list = append(list, encode(x))
	}
	return list
}
