package optim

// A Unit executes optimizer updates, either on the CPU or on a device. A device operates on its own copies of the
// slices passed to it. Only a sparse Gradient is always read from host memory.
type Unit interface {
	SGD(u SGD, p []float32, g Gradient)
	Momentum(u Momentum, p []float32, g Gradient, m []float32)
	Adam(u Adam, p []float32, g Gradient, m, v []float32)
	Adaptive(u Adaptive, p []float32, g Gradient, v []float32)
	// LAMB computes the update direction d (see Direction), and subtracts rate·(‖p‖/‖d‖)·d from p. It overwrites g
	// with d.
	LAMB(u Direction, rate float32, p, g, m, v []float32)
	// LARS applies the momentum update u, with u.Fresh multiplied by the trust ratio
	// trust·‖p‖ / (u.Factor·‖g‖ + u.Decay·‖p‖).
	LARS(u Momentum, trust float32, p, g, m []float32)
}

// Processor is the [Unit] that applies optimizer updates immediately, on the CPU.
type Processor struct{ ofP, ofG Squares }

// SGD applies an SGD update to the parameters p, or to the rows of p that a sparse g covers.
func (*Processor) SGD(u SGD, p []float32, g Gradient) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g) })
}

// Momentum applies a momentum update to the parameters p and the buffer m, or to the rows that a sparse g covers.
func (*Processor) Momentum(u Momentum, p []float32, g Gradient, m []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, m[lo:hi]) })
}

// Adam applies an Adam update to the parameters p and the moments m and v, or to the rows that a sparse g covers.
func (*Processor) Adam(u Adam, p []float32, g Gradient, m, v []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, m[lo:hi], v[lo:hi]) })
}

// Adaptive applies an RMSProp or AdaGrad update to the parameters p and the accumulator v, or to the rows that a
// sparse g covers.
func (*Processor) Adaptive(u Adaptive, p []float32, g Gradient, v []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, v[lo:hi]) })
}

// LAMB applies a LAMB update to p in two passes: the first computes the direction and the norms, and the second
// takes the step. It overwrites g.
func (c *Processor) LAMB(u Direction, rate float32, p, g, m, v []float32) {
	c.ofP, c.ofG = Squares{}, Squares{}
	u.Update(p, g, m, v, &c.ofP, &c.ofG)
	c.descent(rate).Update(p, g)
}

// descent returns the SGD step that completes a LAMB update, with rate scaled by the trust ratio. c must hold the
// squared norms of the parameters and of the direction.
func (c *Processor) descent(rate float32) SGD {
	if p, g := c.ofP.Norm(), c.ofG.Norm(); p > 0 && g > 0 {
		rate = float32(float64(rate) * (p / g))
	}
	return SGD{Factor: 1, Rate: rate}
}

// LARS applies a LARS update to p in two passes: the first computes the norms, and the second takes a momentum
// step.
func (c *Processor) LARS(u Momentum, trust float32, p, g, m []float32) {
	c.trusted(u, trust, p, g).Update(p, g, m)
}

// trusted computes the norms of p and g, and returns u with its gradient coefficient scaled by the LARS trust
// ratio.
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
