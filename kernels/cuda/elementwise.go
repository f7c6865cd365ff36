package cuda

// A Function is a unary elementwise function.
type Function int

// The unary functions. MapGradient documents which values their gradients need.
const (
	Abs Function = iota
	Sign
	Ceil
	Floor
	Sin
	Cos
	Exp
	Log
	Log2
	Negative
	Square
	Root
	Inverse
	Cube
	Tanh
	Sigmoid
	Log1p
	Expm1
	Erf
	Softplus
	GELU
	GELUTanh // the tanh approximation of GELU
	SiLU
	ReLU
)

// Map applies f to n elements. dst may be x.
func Map(s *Stream, f Function, dst, x Pointer, n int) error {
	return s.launch("map", s.over(n), size(int(f)), at(dst), at(x), size(n))
}

// MapGradient computes g times the derivative of f, where x is f's input and y its output. Exp, Root, Inverse,
// Tanh, Sigmoid, Expm1 and ReLU read only y, and the other functions read only x. The unused pointer may be 0.
func MapGradient(s *Stream, f Function, dst, g, x, y Pointer, n int) error {
	return s.launch("mapGradient", s.over(n), size(int(f)), at(dst), at(g), at(x), at(y), size(n))
}

// A Combination is a binary elementwise function.
type Combination int

// The binary functions. A comparison yields 1 if it is true and 0 otherwise.
const (
	Add Combination = iota
	Subtract
	Multiplied
	Divide
	Power
	Less
	Greater
	LessOrEqual
	GreaterOrEqual
	Equal
	Unequal
)

// An Operand is an array of N elements. If the result is longer, the array is repeated, which broadcasts a bias
// over rows or a scalar over everything.
type Operand struct {
	At Pointer
	N  int
}

// Combine computes dst = f(a, b) for n elements. dst may be the same buffer as an operand that is not broadcast.
func Combine(s *Stream, f Combination, dst Pointer, n int, a, b Operand) error {
	return s.launch("combine", s.over(n), size(int(f)), at(dst), size(n), at(a.At), size(a.N), at(b.At), size(b.N))
}

// CombineGradient computes g times the derivative of f with respect to a (of = 0) or b (of = 1).
// If that operand is broadcast (see [Operand]), the caller must still sum the gradient.
func CombineGradient(s *Stream, f Combination, of int, dst, g Pointer, n int, a, b Operand) error {
	return s.launch("combineGradient", s.over(n), size(int(f)), size(of), at(dst), at(g), size(n), at(a.At), size(a.N), at(b.At), size(b.N))
}

// Scale computes dst = by·x for n elements. dst may be x.
func Scale(s *Stream, dst, x Pointer, by float32, n int) error {
	return s.launch("scale", s.over(n), at(dst), at(x), number(by), size(n))
}

// AddScaled computes dst += by·x for n elements.
func AddScaled(s *Stream, dst, x Pointer, by float32, n int) error {
	return s.launch("addScaled", s.over(n), at(dst), at(x), number(by), size(n))
}
