package optim

// PieceLength is the most parameters that a piece of a Log has. With its moments and a copy of all three, it
// fits into the second cache.
const PieceLength = 4096

// Log is a Unit that changes nothing at once. It cuts updates into pieces, which may run later, in any order,
// and in different processes. All pieces together give the bits that a Processor gives.
//
// It refers to the arrays that it was given, and never writes to gradients. Its zero value is empty.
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

// logged is the update of one tensor.
type logged struct {
	kind      updateKind
	sgd       SGD
	momentum  Momentum
	adam      Adam
	adaptive  Adaptive
	direction Direction
	arrays    [3][]float32 // parameters, and the moments that there are
}

// piece is the part of an update from a parameter on, as far as its gradient goes.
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

// SGD logs u.Update.
func (l *Log) SGD(u SGD, p []float32, g Gradient) { l.add(logged{kind: kindSGD, sgd: u}, g, p) }

// Momentum logs u.Update.
func (l *Log) Momentum(u Momentum, p []float32, g Gradient, m []float32) {
	l.add(logged{kind: kindMomentum, momentum: u}, g, p, m)
}

// Adam logs u.Update.
func (l *Log) Adam(u Adam, p []float32, g Gradient, m, v []float32) {
	l.add(logged{kind: kindAdam, adam: u}, g, p, m, v)
}

// Adaptive logs u.Update.
func (l *Log) Adaptive(u Adaptive, p []float32, g Gradient, v []float32) {
	l.add(logged{kind: kindAdaptive, adaptive: u}, g, p, v)
}

// LAMB computes its norms at once, on copies, and logs the rest.
func (l *Log) LAMB(u Direction, rate float32, p, g, m, v []float32) {
	c := &l.norms
	c.ofP, c.ofG = Squares{}, Squares{}
	for lo, hi := range pieces(len(p), directionLength) {
		u.Update(p[lo:hi], l.copied(0, g[lo:hi]), l.copied(1, m[lo:hi]), l.copied(2, v[lo:hi]), &c.ofP, &c.ofG)
	}
	l.add(logged{kind: kindLAMB, direction: u, sgd: c.descent(rate)}, Gradient{Data: g}, p, m, v)
}

// LARS computes its norms at once, and logs the rest.
func (l *Log) LARS(u Momentum, trust float32, p, g, m []float32) {
	l.Momentum(l.norms.trusted(u, trust, p, g), p, Gradient{Data: g}, m)
}

func (l *Log) copied(scratch int, x []float32) []float32 {
	return l.scratch[scratch][:copy(l.scratch[scratch][:], x)]
}

// Pieces is how many there are.
func (l *Log) Pieces() int { return len(l.pieces) }

// Changes is the memory that a piece writes to: parameters, and the moments that there are.
func (l *Log) Changes(i int) (arrays [3][]float32) {
	x := &l.pieces[i]
	for k, a := range &l.updates[x.update].arrays {
		if a != nil {
			arrays[k] = a[x.from:][:len(x.g)]
		}
	}
	return arrays
}

// Run does a piece.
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
