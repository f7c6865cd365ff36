package optim

// A Unit executes optimizer updates, either on the CPU or on a device. A device operates on its own copies of the
// slices passed to it. Only a sparse Gradient is always read from host memory.
type Unit interface {
	SGD(u SGD, p []float32, g Gradient)
	Momentum(u Momentum, p []float32, g Gradient, m []float32)
	Adam(u Adam, p []float32, g Gradient, m, v []float32)
	Adaptive(u Adaptive, p []float32, g Gradient, v []float32)
	// LAMB subtracts the Direction from p, scaled by rate times the norm of p divided by the norm of the direction.
	// It overwrites g.
	LAMB(u Direction, rate float32, p, g, m, v []float32)
	// LARS is Momentum with Fresh multiplied by trust times the norm of p, divided by the norm of the gradient and
	// the weight decay.
	LARS(u Momentum, trust float32, p, g, m []float32)
}

// Processor is the Unit that runs on the CPU.
type Processor struct{ ofP, ofG Squares }

// SGD applies u.Update.
func (*Processor) SGD(u SGD, p []float32, g Gradient) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g) })
}

// Momentum applies u.Update.
func (*Processor) Momentum(u Momentum, p []float32, g Gradient, m []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, m[lo:hi]) })
}

// Adam applies u.Update.
func (*Processor) Adam(u Adam, p []float32, g Gradient, m, v []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, m[lo:hi], v[lo:hi]) })
}

// Adaptive applies u.Update.
func (*Processor) Adaptive(u Adaptive, p []float32, g Gradient, v []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, v[lo:hi]) })
}

// LAMB implements Unit in two passes.
func (c *Processor) LAMB(u Direction, rate float32, p, g, m, v []float32) {
	c.ofP, c.ofG = Squares{}, Squares{}
	u.Update(p, g, m, v, &c.ofP, &c.ofG)
	c.descent(rate).Update(p, g)
}

// descent returns the second pass of LAMB. The first pass must have summed the squares.
func (c *Processor) descent(rate float32) SGD {
	if p, g := c.ofP.Norm(), c.ofG.Norm(); p > 0 && g > 0 {
		rate = float32(float64(rate) * (p / g))
	}
	return SGD{Factor: 1, Rate: rate}
}

// LARS implements Unit in two passes.
func (c *Processor) LARS(u Momentum, trust float32, p, g, m []float32) {
	c.trusted(u, trust, p, g).Update(p, g, m)
}

// trusted runs the first pass of LARS and returns the update for the second.
func (c *Processor) trusted(u Momentum, trust float32, p, g []float32) Momentum {
	c.ofP, c.ofG = Squares{}, Squares{}
	c.ofP.Add(p)
	c.ofG.Add(g)
	norm := c.ofP.Norm()
	if all := c.ofG.Norm()*float64(u.Factor) + float64(float64(u.Decay)*norm); norm != 0 && all != 0 {
		u.Fresh = float32(float64(u.Fresh) * float64(trust) * norm / all)
	}
	return u
}
