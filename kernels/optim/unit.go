package optim

// Unit is what updates run on: this machine's processor, or a device that has arrays of its
// own in the place of those that it is given. Only rows of a Gradient are the host's everywhere.
type Unit interface {
	SGD(u SGD, p []float32, g Gradient)
	Momentum(u Momentum, p []float32, g Gradient, m []float32)
	Adam(u Adam, p []float32, g Gradient, m, v []float32)
	Adaptive(u Adaptive, p []float32, g Gradient, v []float32)
	// LAMB moves p against its Direction, by the rate times the norm of p over that of the
	// direction. It overwrites g.
	LAMB(u Direction, rate float32, p, g, m, v []float32)
	// LARS is Momentum whose Fresh is multiplied by trust times the norm of p over that of its
	// gradient and decay.
	LARS(u Momentum, trust float32, p, g, m []float32)
}

// Processor is the Unit that is always there.
type Processor struct{ ofP, ofG Squares }

// SGD is u.Update.
func (*Processor) SGD(u SGD, p []float32, g Gradient) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g) })
}

// Momentum is u.Update.
func (*Processor) Momentum(u Momentum, p []float32, g Gradient, m []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, m[lo:hi]) })
}

// Adam is u.Update.
func (*Processor) Adam(u Adam, p []float32, g Gradient, m, v []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, m[lo:hi], v[lo:hi]) })
}

// Adaptive is u.Update.
func (*Processor) Adaptive(u Adaptive, p []float32, g Gradient, v []float32) {
	g.each(len(p), func(lo, hi int, g []float32) { u.Update(p[lo:hi], g, v[lo:hi]) })
}

// LAMB is two passes.
func (c *Processor) LAMB(u Direction, rate float32, p, g, m, v []float32) {
	c.ofP, c.ofG = Squares{}, Squares{}
	u.Update(p, g, m, v, &c.ofP, &c.ofG)
	c.descent(rate).Update(p, g)
}

// descent is the second pass of LAMB, after the first has summed the squares.
func (c *Processor) descent(rate float32) SGD {
	if p, g := c.ofP.Norm(), c.ofG.Norm(); p > 0 && g > 0 {
		rate = float32(float64(rate) * (p / g))
	}
	return SGD{Factor: 1, Rate: rate}
}

// LARS is two passes.
func (c *Processor) LARS(u Momentum, trust float32, p, g, m []float32) {
	c.trusted(u, trust, p, g).Update(p, g, m)
}

// trusted is the first pass of LARS, and returns the second.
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
