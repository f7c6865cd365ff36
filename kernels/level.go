package kernels

import "fmt"

// A level holds all of this package's kernels for one instruction set. They do not check their arguments.
type level struct {
	name       string
	kernels    [Average + 1][Block8 + 1]kernel
	folds      [Average + 1][Block8 + 1]folder // the kernels with argument checks
	scale      [BFloat16 + 1]func(dst []byte, by float64)
	divide     [BFloat16 + 1]func(dst []byte, by float64)
	convert    [BFloat16 + 1][BFloat16 + 1]func(dst, src []byte) // by type of dst, then of src
	toBlocks   func(dst []byte, src []float32)                   // whole blocks only
	fromBlocks func(dst []float32, src []byte)
	magnitude  func(x []byte) uint32 // largest bits of a float32 without its sign
	checksum   func(crc uint32, p []byte) uint32
	stream     func(dst, src []byte) // dst and src have the same length
}

// levels lists the kernel implementations (one per instruction set) that this CPU supports, with the fastest last.
// All give bit-identical results.
var levels = supported()

// active holds the kernels in use: those of the fastest instruction set that this CPU supports.
var active = levels[len(levels)-1]

// finish fills in the entries of l that are derived from its reduction kernels, and returns l. Average reuses the
// Sum kernels. l.folds gets a wrapper for each reduction kernel that checks the arguments.
func (l *level) finish() *level {
	l.kernels[Average] = l.kernels[Sum]
	for op := Sum; op <= Average; op++ {
		for t := Float32; t <= Block8; t++ {
			l.folds[op][t] = l.kernels[op][t].folder(t)
		}
	}
	return l
}

func (l *level) pick(op Op, t Type) *folder {
	if !op.Folds(t) {
		panic(fmt.Sprintf("kernels: fold with op %d of type %d: no such reduction", op, t))
	}
	return &l.folds[op][t]
}
