package cuda

import "github.com/gorun-ml/gorun/kernels/optim"

// These functions update the parameters p. Their results are bit-identical to package optim, which documents the
// formulas.

// A Gradient holds one value for each of N parameters. If Width is not 0, it is a sparse gradient for some rows of
// an embedding table. Each entry is then a row index followed by Width values. No row may appear twice, and N does
// not count the indices.
type Gradient struct {
	At       Pointer
	N, Width int
}

// SGD applies one step of gradient descent with the settings u to the parameters p.
func SGD(s *Stream, u optim.SGD, p Pointer, g Gradient) error {
	return s.launch("sgd", s.over(g.N), at(p), at(g.At), size(g.N), size(g.Width), number(u.Factor), number(u.Decay), number(u.Rate))
}

// Momentum applies one step of SGD with momentum to the parameters p. u holds the settings, and m is the momentum
// buffer.
func Momentum(s *Stream, u optim.Momentum, p Pointer, g Gradient, m Pointer) error {
	return s.launch("momentum", s.over(g.N), at(p), at(g.At), at(m), size(g.N), size(g.Width), number(u.Factor), number(u.Decay), number(u.Rate),
		number(u.Momentum), number(u.Fresh), whether(u.Nesterov))
}

// Adam applies an Adam step with the moments m and v.
func Adam(s *Stream, u optim.Adam, p Pointer, g Gradient, m, v Pointer) error {
	list := append(s.list[:0], at(p), at(g.At), at(m), at(v), size(g.N), size(g.Width), number(u.Factor), number(u.Decay), number(u.Keep), number(u.Rate))
	return s.launch("adam", s.over(g.N), append(list, moments(u.Moments)...)...)
}

// Adaptive applies an RMSProp or AdaGrad step to the parameters p. v holds the average or the sum of the squared
// gradients.
func Adaptive(s *Stream, u optim.Adaptive, p Pointer, g Gradient, v Pointer) error {
	return s.launch("adaptive", s.over(g.N), at(p), at(g.At), at(v), size(g.N), size(g.Width), number(u.Factor), number(u.Decay), number(u.Rate),
		number(u.Beta), number(u.Fresh), number(u.Epsilon))
}

// LAMB updates n parameters, scaling the rate by the norm of p divided by the norm of the update (You et al. 2020,
// algorithm 2). It overwrites the gradient g with the update. The norms stay on the device.
func LAMB(s *Stream, u optim.Direction, rate float32, p, g, m, v Pointer, n int) error {
	list := append(s.list[:0], at(p), at(g), at(m), at(v), at(s.scratch), size(n), number(u.Factor), number(u.Decay))
	if err := s.launch("direction", partial(n), append(list, moments(u.Moments)...)...); err != nil {
		return err
	}
	return s.launch("lamb", s.over(n), at(p), at(g), at(s.scratch), size(partial(n).x), size(n), number(rate))
}

// LARS applies SGD with momentum and a per-tensor rate (You, Gitman and Ginsburg 2017, algorithm 1). It scales
// u.Fresh, the weight of the new gradient in the momentum, by trust·‖p‖ / (u.Factor·‖g‖ + u.Decay·‖p‖). The norms
// stay on the device.
func LARS(s *Stream, u optim.Momentum, trust float32, p, g, m Pointer, n int) error {
	if err := s.launch("norms", partial(n), at(p), at(g), at(s.scratch), size(n)); err != nil {
		return err
	}
	return s.launch("lars", s.over(n), at(p), at(g), at(m), at(s.scratch), size(partial(n).x), size(n), number(u.Factor), number(u.Decay), number(u.Rate),
		number(u.Momentum), number(u.Fresh), whether(u.Nesterov), number(trust))
}

// AddSquares adds Σ x² to sum, a float64 on the device. The result is finite if all of x is finite.
func AddSquares(s *Stream, sum, x Pointer, n int) error {
	if err := s.launch("squares", partial(n), at(x), at(s.scratch), size(n)); err != nil {
		return err
	}
	return s.launch("addPartial", grid{1, 1, 1, 256}, at(sum), at(s.scratch), size(partial(n).x))
}

// partial returns the launch grid for a kernel that reduces n elements. Each block of such a kernel writes two
// partial sums to the stream's scratch buffer.
func partial(n int) grid { return grid{min((n+2047)/2048, 1024), 1, 1, 256} }

func moments(m optim.Moments) []argument {
	return []argument{number(m.Beta1), number(m.Fresh1), number(m.Beta2), number(m.Fresh2), number(m.First), number(m.Root), number(m.Epsilon)}
}
