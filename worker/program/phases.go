package program

import "github.com/gorun-ml/gorun/worker/op"

// Pause ends a phase of the program. The caller may read some values then, until any phase runs that
// shares memory with this one.
func (b *Builder) Pause(read ...Value) {
	b.code = append(b.code, instruction{in: read, out: none, saver: none, pause: true})
}

// Lend is Announce for a value that is only read while ready runs: it needs no memory of its own.
func (b *Builder) Lend(v Value, id int) {
	b.code = append(b.code, instruction{in: []Value{v}, out: none, saver: none, hook: id, lent: true})
}

// arrangePhases places what outlives a pause at the arena's start, and all else behind it.
func (b *Builder) arrangePhases(lives []*lifetime) (kept, size int) {
	var long, short []*lifetime
	before := make([]int, len(b.code)+1) // pauses in front of each instruction
	for i, c := range b.code {
		before[i+1] = before[i]
		if c.pause {
			before[i+1]++
		}
	}
	for _, l := range lives {
		if before[l.from] < before[l.to] {
			long = append(long, l)
		} else {
			short = append(short, l)
		}
	}
	kept = roundUp(arrange(long))
	size = kept + arrange(short)
	for _, l := range short {
		l.offset += kept
	}
	return kept, size
}

// Phased is a Step that runs from one Pause to the next. Others may run in between.
type Phased interface {
	Sure
	// RunPhase is Run for the code in front of a pause, after the phases before it.
	RunPhase(phase int, d op.Draw, ready func(hook int)) error
}

// RunPhase runs one phase.
func (s *step) RunPhase(phase int, d op.Draw, ready func(hook int)) error {
	from := 0
	if phase > 0 {
		from = s.program.Pauses[phase-1]
	}
	return s.run(from, s.program.Pauses[phase], d, ready)
}

// Slots is programs of which several runs are under way at once, each in a slot, one phase at a time.
// What lives within a phase lies in memory that all share:
//
//	| scratch | program 0: slot 0, slot 1 | program 1: slot 0 |
type Slots struct {
	Programs []*Program
	Counts   []int // of each one's slots
}

// scratch is how many numbers all share.
func (s Slots) scratch() (n int) {
	for _, p := range s.Programs {
		n = max(n, p.Arena-p.Kept)
	}
	return roundUp(n)
}

// Bytes is the planned memory.
func (s Slots) Bytes() int {
	n := s.scratch()
	for i, p := range s.Programs {
		n += s.Counts[i] * p.Kept
	}
	return 4 * n
}

// LoadSlots is Load for each program in each of its slots: steps[program][slot].
func (c CPU) LoadSlots(s Slots) (steps [][]Phased) {
	memory, work := aligned(s.Bytes()/4), c.workspace()
	scratch, rest := memory[:s.scratch()], memory[s.scratch():]
	steps = make([][]Phased, len(s.Programs))
	for i, p := range s.Programs {
		for range s.Counts[i] {
			steps[i] = append(steps[i], load(p, rest[:p.Kept], scratch, work))
			rest = rest[p.Kept:]
		}
	}
	return steps
}
