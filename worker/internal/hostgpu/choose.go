// Package hostgpu records which GPUs of a host are allocated to ranks and which have failed, and chooses one for a
// rank. The records are in the kernel and in files, so they cover all ranks, whatever started them.
package hostgpu

import "slices"

// A Load classifies how much of a GPU's memory is in use.
type Load int

// The loads, from best to worst.
const (
	Idle Load = iota // no more than a few CUDA contexts or a display need
	Busy
	Full
)

// openBytes bounds the scratch memory that a process allocates by opening a GPU.
const openBytes = 40 << 20

// LoadOf classifies a GPU by its free and total bytes.
func LoadOf(free, total uint64) Load {
	switch {
	case total-free <= openBytes:
		return Idle
	case free < total/10:
		return Full
	case total-free > min(total/4, 2<<30):
		return Busy
	}
	return Idle
}

// A Status describes the use and the health of a GPU.
type Status struct {
	Ordinal int
	Ranks   int  // that have claimed the GPU, in any job
	Load    Load // from other programs; Idle if unknown
	Faults  int  // recent failures
}

// Faulty reports whether the GPU has failed repeatedly. One failure isn't enough, because a new process clears many
// errors, and sharing another GPU would slow the whole job down.
func (s Status) Faulty() bool { return s.Faults > 1 }

// Choose returns the best of gpus, which must be sorted by ordinal and not empty. Among equals it takes the first one
// at or after the preferred ordinal.
func Choose(gpus []Status, preferred int) Status {
	cost := func(s Status) []int {
		return []int{oneIf(s.Faulty()), oneIf(s.Load == Full), s.Ranks, int(s.Load), s.Faults, oneIf(s.Ordinal < preferred)}
	}
	return slices.MinFunc(gpus, func(a, b Status) int { return slices.Compare(cost(a), cost(b)) })
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
