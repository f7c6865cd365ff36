package main

import "github.com/mmcloughlin/avo/reg"

// gradient returns the scaled gradient plus the weight decay term, which is the first step of an update.
func (m memory) gradient(c constants, p reg.VecVirtual) reg.VecVirtual {
	return m.plus(m.times(m.load("grad"), c["factor"]), m.times(p, c["decay"]))
}

// moments emits Adam's update of the first and second moments (the slices m and v) with the gradient d. It returns
// the registers that hold the new moments.
func (m memory) moments(c constants, d reg.VecVirtual) (first, second reg.VecVirtual) {
	first = m.plus(m.times(m.load("m"), c["beta1"]), m.times(d, c["fresh1"]))
	m.store(first, "m")
	second = m.plus(m.times(m.load("v"), c["beta2"]), m.times(m.times(d, d), c["fresh2"]))
	m.store(second, "v")
	return first, second
}

func (w *writer) sgd() {
	w.update("sgd", []string{"p", "grad"}, []string{"factor", "decay", "rate"}, func(m memory, c constants) {
		p := m.load("p")
		m.store(m.minus(p, m.times(m.gradient(c, p), c["rate"])), "p")
	})
}

func (w *writer) momentum() {
	w.update("momentum", []string{"p", "grad", "m"}, []string{"factor", "decay", "momentum", "fresh", "own", "past", "rate"}, func(m memory, c constants) {
		p := m.load("p")
		d := m.gradient(c, p)
		v := m.plus(m.times(m.load("m"), c["momentum"]), m.times(d, c["fresh"]))
		m.store(v, "m")
		d = m.plus(m.times(d, c["own"]), m.times(v, c["past"]))
		m.store(m.minus(p, m.times(d, c["rate"])), "p")
	})
}

func (w *writer) adam() {
	w.update("adam", []string{"p", "grad", "m", "v"}, []string{
		"factor", "decay", "keep", "beta1", "fresh1", "beta2", "fresh2", "root", "epsilon", "rate",
	}, func(m memory, c constants) {
		p := m.load("p")
		first, second := m.moments(c, m.gradient(c, p))
		d := m.over(first, m.plus(m.times(m.root(second), c["root"]), c["epsilon"]))
		m.store(m.minus(m.times(m.load("p"), c["keep"]), m.times(d, c["rate"])), "p")
	})
}

// direction emits the first pass of LAMB, which overwrites the gradient with the update direction.
func (w *writer) direction() {
	w.update("direction", []string{"p", "grad", "m", "v"}, []string{
		"factor", "decay", "beta1", "fresh1", "beta2", "fresh2", "first", "root", "epsilon",
	}, func(m memory, c constants) {
		first, second := m.moments(c, m.times(m.load("grad"), c["factor"]))
		d := m.over(m.times(first, c["first"]), m.plus(m.times(m.root(second), c["root"]), c["epsilon"]))
		m.store(m.plus(d, m.times(m.load("p"), c["decay"])), "grad")
	})
}

func (w *writer) adaptive() {
	w.update("adaptive", []string{"p", "grad", "v"}, []string{"factor", "decay", "beta", "fresh", "epsilon", "rate"}, func(m memory, c constants) {
		p := m.load("p")
		d := m.gradient(c, p)
		v := m.plus(m.times(m.load("v"), c["beta"]), m.times(m.times(d, d), c["fresh"]))
		m.store(v, "v")
		d = m.over(d, m.plus(m.root(v), c["epsilon"]))
		m.store(m.minus(p, m.times(d, c["rate"])), "p")
	})
}
