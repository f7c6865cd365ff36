package topology

import (
	"fmt"
	"slices"
)

// Verify checks that the schedule is correct. Every model chunk must run the forward and backward passes of every
// micro-batch exactly once, in ascending order, and after their inputs are available. No slot may hold two
// micro-batches at a time. Every message must be the one that its receiver expects, and the stages must not
// deadlock.
func (s Schedule) Verify() error {
	if s.Stages < 1 || s.Chunks < 1 || s.MicroBatches < 1 || s.Buffers < 1 || len(s.Actions) != s.Stages {
		return fmt.Errorf("%v, %d buffers, actions for %d stages: want one or more of each, and actions for every stage", s, s.Buffers, len(s.Actions))
	}
	for stage := range s.Actions {
		if err := s.verifyStage(stage); err != nil {
			return fmt.Errorf("%v: stage %d: %w", s, stage, err)
		}
	}
	_, err := s.Price(make([]Work, s.Stages*s.Chunks))
	return err
}

// verifyStage checks the actions of one pipeline stage: each occurs exactly once and in order, and no two
// micro-batches share an activation buffer.
func (s Schedule) verifyStage(stage int) error {
	type progress struct{ done, slot int }
	batches := make([]progress, s.Chunks*s.MicroBatches)
	lives := make([][]Verb, s.Chunks)
	for chunk := range lives {
		lives[chunk] = s.life(s.Run(stage, chunk), s.Kind == ZeroBubble)
	}
	holders := map[[2]int]int{} // micro-batches, by chunk and slot
	for i, a := range s.Actions[stage] {
		if a.Chunk < 0 || a.Chunk >= s.Chunks || a.Micro < 0 || a.Micro >= s.MicroBatches || a.Slot < 0 {
			return fmt.Errorf("action %d, %v: there is no such micro-batch, chunk or slot", i, a)
		}
		at, life, slot := a.Chunk*s.MicroBatches+a.Micro, lives[a.Chunk], [2]int{a.Chunk, a.Slot}
		b := &batches[at]
		holder, held := holders[slot]
		switch {
		case b.done == len(life) || slices.Contains(life[:b.done], a.Verb):
			return fmt.Errorf("action %d, %v: it is a duplicate or an extra action", i, a)
		case life[b.done] != a.Verb:
			return fmt.Errorf("action %d, %v: %q must come first", i, a, life[b.done])
		case a.Micro > 0 && batches[at-1].done <= b.done:
			return fmt.Errorf("action %d, %v: micro-batch %d must come first", i, a, a.Micro-1)
		case b.done > 0 && b.slot != a.Slot:
			return fmt.Errorf("action %d, %v: the micro-batch is in slot %d", i, a, b.slot)
		case held && holder != a.Micro:
			return fmt.Errorf("action %d, %v: the slot still holds micro-batch %d", i, a, holder)
		}
		b.done, b.slot, holders[slot] = b.done+1, a.Slot, a.Micro
		if b.done == len(life) {
			delete(holders, slot)
		}
	}
	for at, b := range batches {
		if chunk := at / s.MicroBatches; b.done < len(lives[chunk]) {
			return fmt.Errorf("micro-batch %d of chunk %d lacks %q", at%s.MicroBatches, chunk, lives[chunk][b.done])
		}
	}
	return nil
}
