package program

import "github.com/gorun-ml/gorun/worker/op"

// Pause ends a phase: a section of the program, such as a pipeline stage's forward pass, that can be run separately
// (see Phased). The given values are readable after the phase, until the next run of any phase that shares memory
// with it.
func (b *Builder) Pause(read ...Value) {
	b.code = append(b.code, instruction{in: read, out: none, saver: none, pause: true})
}

// Lend makes every run call its ready callback at this point, to signal that v is complete. Unlike with
// [Builder.Announce], the caller may read v only during that callback, so v can stay in the program's memory and
// needs no separate buffer.
func (b *Builder) Lend(v Value, id int) {
	b.code = append(b.code, instruction{in: []Value{v}, out: none, saver: none, hook: id, lent: true})
}

// arrangePhases assigns arena offsets to the lifetimes. Those that span more than one phase (see Pause) go at the
// start of the arena, and all others follow. It returns the size of that first region (kept) and the arena's total
// size, in elements.
func (b *Builder) arrangePhases(lives []*lifetime) (kept, size int) {
	var long, short []*lifetime
	before := make([]int, len(b.code)+1) // number of pauses before each instruction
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

// Phased is a Step that runs one phase at a time, from one Pause to the next. Other steps may run between its
// phases.
type Phased interface {
	FiniteChecker
	// RunPhase is like Run for a single phase. The earlier phases must have run already.
	RunPhase(phase int, d op.Draw, ready func(hook int)) error
}

// RunPhase runs the instructions between two Pause points of the program. It implements Phased.
func (s *step) RunPhase(phase int, d op.Draw, ready func(hook int)) error {
	from := 0
	if phase > 0 {
		from = s.program.Pauses[phase-1]
	}
	return s.run(from, s.program.Pauses[phase], d, ready)
}

// Slots describes a set of programs that each have several runs in flight, such as the micro-batches of a pipeline.
// Each run occupies a slot, and only one phase runs at a time. Tensors that live within a single phase use scratch
// memory that all slots share:
//
//	| scratch | program 0: slot 0, slot 1 | program 1: slot 0 |
type Slots struct {
	Programs []*Program
	Counts   []int // number of slots of each program
}

// scratch returns the number of elements in the shared scratch memory.
func (s Slots) scratch() (n int) {
	for _, p := range s.Programs {
		n = max(n, p.Arena-p.Kept)
	}
	return roundUp(n)
}

// Bytes returns the total size of the planned memory.
func (s Slots) Bytes() int {
	n := s.scratch()
	for i, p := range s.Programs {
		n += s.Counts[i] * p.Kept
	}
	return 4 * n
}

// LoadSlots loads one instance of each program per run that can be in flight (a slot), such as a micro-batch of a
// pipeline. All instances share their scratch memory. The result is indexed as steps[program][slot].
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
