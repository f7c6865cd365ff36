package optim

// PieceLength is the maximum number of parameters in one piece of a [Log], which splits optimizer updates into
// pieces that can run independently. A piece's parameters, their two moments and a copy of all three fit the L2
// cache.
const PieceLength = 4096

// A Log is a [Unit] that records optimizer updates instead of applying them. It splits them into pieces of at most
// PieceLength parameters, which can run later, in any order and in different processes. Running all pieces gives
// the same bits as a [Processor].
//
// A Log keeps references to the slices passed to it and never writes to gradients. The zero value is an empty log.
type Log struct {
	updates []logged
	pieces  []piece
	norms   Processor
	scratch [3][PieceLength]float32
}

type updateKind int

const (
	kindSGD updateKind = iota
	kindMomentum
	kindAdam
	kindAdaptive
	kindLAMB // direction, then sgd
)

// logged is the recorded optimizer update of one parameter tensor.
type logged struct {
	kind      updateKind
	sgd       SGD
	momentum  Momentum
	adam      Adam
	adaptive  Adaptive
	direction Direction
	arrays    [3][]float32 // the parameters and up to two moments
}

// A piece is an independently runnable part of a recorded optimizer update. It covers len(g) parameters, starting
// at the index in the field from.
type piece struct {
	update, from int
	g            []float32
}

// Reset empties the log, and keeps its memory.
func (l *Log) Reset() {
	clear(l.updates)
	clear(l.pieces)
	l.updates, l.pieces = l.updates[:0], l.pieces[:0]
}

func (l *Log) add(u logged, g Gradient, arrays ...[]float32) {
	copy(u.arrays[:], arrays)
	g.each(len(arrays[0]), func(from, _ int, g []float32) {
		for lo, hi := range pieces(len(g), PieceLength) {
			l.pieces = append(l.pieces, piece{len(l.updates), from + lo, g[lo:hi]})
		}
	})
	l.updates = append(l.updates, u)
}

// SGD records an SGD update of the parameters p, to be applied by Run.
func (l *Log) SGD(u SGD, p []float32, g Gradient) { l.add(logged{kind: kindSGD, sgd: u}, g, p) }

// Momentum records a momentum update of the parameters p and the momentum buffer m, to be applied by Run.
func (l *Log) Momentum(u Momentum, p []float32, g Gradient, m []float32) {
	l.add(logged{kind: kindMomentum, momentum: u}, g, p, m)
}

// Adam records an Adam update of the parameters p and the moments m and v, to be applied by Run.
func (l *Log) Adam(u Adam, p []float32, g Gradient, m, v []float32) {
	l.add(logged{kind: kindAdam, adam: u}, g, p, m, v)
}

// Adaptive records an RMSProp or AdaGrad update of the parameters p and the accumulator v, to be applied by Run.
func (l *Log) Adaptive(u Adaptive, p []float32, g Gradient, v []float32) {
	l.add(logged{kind: kindAdaptive, adaptive: u}, g, p, v)
}

// LAMB records a LAMB update, to be applied by Run. It computes the norms for the trust ratio immediately, on
// copies of the data.
func (l *Log) LAMB(u Direction, rate float32, p, g, m, v []float32) {
	c := &l.norms
	c.ofP, c.ofG = Squares{}, Squares{}
	for lo, hi := range pieces(len(p), directionLength) {
		u.Update(p[lo:hi], l.copied(0, g[lo:hi]), l.copied(1, m[lo:hi]), l.copied(2, v[lo:hi]), &c.ofP, &c.ofG)
	}
	l.add(logged{kind: kindLAMB, direction: u, sgd: c.descent(rate)}, Gradient{Data: g}, p, m, v)
}

// LARS records a LARS update, to be applied by Run. It computes the norms for the trust ratio immediately.
func (l *Log) LARS(u Momentum, trust float32, p, g, m []float32) {
	l.Momentum(l.norms.trusted(u, trust, p, g), p, Gradient{Data: g}, m)
}

func (l *Log) copied(scratch int, x []float32) []float32 {
	return l.scratch[scratch][:copy(l.scratch[scratch][:], x)]
}

// Pieces returns the number of independent pieces that the recorded updates have been split into.
func (l *Log) Pieces() int { return len(l.pieces) }

// Changes returns the slices that Run(i) modifies when it applies piece i of the recorded updates: a range of the
// parameters, and the same range of up to two optimizer state arrays.
func (l *Log) Changes(i int) (arrays [3][]float32) {
	x := &l.pieces[i]
	for k, a := range &l.updates[x.update].arrays {
		if a != nil {
			arrays[k] = a[x.from:][:len(x.g)]
		}
	}
	return arrays
}

// Run applies piece i of the recorded updates to its range of the parameters and the optimizer state.
func (l *Log) Run(i int) {
	u, g, a := &l.updates[l.pieces[i].update], l.pieces[i].g, l.Changes(i)
	switch u.kind {
	case kindSGD:
		u.sgd.Update(a[0], g)
	case kindMomentum:
		u.momentum.Update(a[0], g, a[1])
	case kindAdam:
		u.adam.Update(a[0], g, a[1], a[2])
	case kindAdaptive:
		u.adaptive.Update(a[0], g, a[1])
	case kindLAMB:
		g = l.copied(0, g)
		active.direction(u.direction, a[0], g, a[1], a[2])
		u.sgd.Update(a[0], g)
	}
}
