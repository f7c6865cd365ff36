package optim

// A level holds all update kernels for one instruction set. They do not check their arguments.
type level struct {
	name      string
	sgd       func(u SGD, p, g []float32)
	momentum  func(u Momentum, p, g, m []float32)
	adam      func(u Adam, p, g, m, v []float32)
	direction func(u Direction, p, g, m, v []float32)
	adaptive  func(u Adaptive, p, g, v []float32)
	squares   func(x []float32, sums *[lanes]float64)
}

// levels lists the kernel implementations (one per instruction set) that this CPU supports, with the fastest last.
var levels = supported()

// active holds the kernels in use: those of the fastest instruction set that this CPU supports.
var active = levels[len(levels)-1]
