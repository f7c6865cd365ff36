package topology

import "slices"

// passes returns the compute actions of a stage. Every schedule starts with some warmup forward passes, and then
// alternates forward and backward passes. The schedules differ in the length of the warmup:
//
//	1f1b         stage 0   F0 F1 F2          B0    F3 B1    …
//	             stage 1      F0 F1    B0    F2 B1    F3 …
//	             stage 2         F0 B0 F1 B1 F2 B2 …
//
// ZeroBubble splits each backward pass in two, and stage s delays the weight gradients by s micro-batches. The
// input gradient, which the previous stage is waiting for, is then ready sooner.
func (s Schedule) passes(stage int) []Action {
	forward, backward, round := s.rounds()
	ahead := s.Stages - 1 - stage
	switch {
	case s.Kind == GPipe:
		ahead = len(forward)
	case s.Chunks > 1:
		ahead = 2*ahead + (s.Chunks-1)*round
	}
	ahead = min(ahead, len(forward))
	all := append(make([]Action, 0, 3*len(forward)), forward[:ahead]...)
	for i, b := range backward {
		if ahead+i < len(forward) {
			all = append(all, forward[ahead+i])
		}
		if s.Kind != ZeroBubble {
			all = append(all, b)
			continue
		}
		all = append(all, Action{Verb: BackwardInput, Micro: i})
		if i >= stage {
			all = append(all, Action{Verb: BackwardWeights, Micro: i - stage})
		}
	}
	if s.Kind == ZeroBubble {
		for micro := max(0, s.MicroBatches-stage); micro < s.MicroBatches; micro++ {
			all = append(all, Action{Verb: BackwardWeights, Micro: micro})
		}
	}
	return all
}

// rounds returns the order of the forward passes and of the backward passes, which is the same on all stages. The
// micro-batches are divided into groups called rounds, and each round passes through all of a stage's model chunks
// before the next begins. longest is the number of micro-batches in the largest round. If possible, a round has at
// least as many micro-batches as there are stages, because a shorter round leaves stages idle.
func (s Schedule) rounds() (forward, backward []Action, longest int) {
	n := max(1, s.MicroBatches/s.Stages)
	for round, first := 0, 0; round < n; round++ {
		length := (s.MicroBatches - first + n - round - 1) / (n - round)
		for chunk := range s.Chunks {
			for micro := first; micro < first+length; micro++ {
				forward = append(forward, Action{Verb: Forward, Chunk: chunk, Micro: micro})
				backward = append(backward, Action{Verb: Backward, Chunk: s.Chunks - 1 - chunk, Micro: micro})
			}
		}
		first, longest = first+length, max(longest, length)
	}
	return forward, backward, longest
}

// assignSlots sets the Slot of each pass: the activation buffer that the micro-batch occupies in its model chunk.
// It reuses a free buffer if there is one.
func (s Schedule) assignSlots(passes []Action) []Action {
	free, made := make([][]int, s.Chunks), make([]int, s.Chunks)
	slots := make([]int, s.Chunks*s.MicroBatches)
	for i, a := range passes {
		slot, spare := &slots[a.Chunk*s.MicroBatches+a.Micro], free[a.Chunk]
		switch {
		case a.Verb == Forward && len(spare) > 0:
			*slot, free[a.Chunk] = spare[len(spare)-1], spare[:len(spare)-1]
		case a.Verb == Forward:
			*slot = made[a.Chunk]
			made[a.Chunk]++
		case a.Verb != BackwardInput:
			free[a.Chunk] = append(spare, *slot)
		}
		passes[i].Slot = *slot
	}
	return passes
}

// withMessages returns a stage's compute passes with the receives and sends of activations and gradients inserted
// around them.
func (s Schedule) withMessages(stage int, passes []Action) []Action {
	all := make([]Action, 0, 3*len(passes))
	for _, pass := range passes {
		verbs := s.life(s.Run(stage, pass.Chunk), pass.Verb != Backward)
		at := slices.Index(verbs, pass.Verb)
		from, to := at, at+1
		if at > 0 && verbs[at-1].receives() {
			from--
		}
		if to < len(verbs) && verbs[to].sends() {
			to++
		}
		for _, pass.Verb = range verbs[from:to] {
			all = append(all, pass)
		}
	}
	return all
}

// life returns the actions that one model chunk performs for each micro-batch, in order. run is the chunk's index
// in the whole model. If halves is set, the backward pass is split into BackwardInput and BackwardWeights.
func (s Schedule) life(run int, halves bool) []Verb {
	verbs := []Verb{ReceiveActivation, Forward, SendActivation, ReceiveGradient, Backward, SendGradient, BackwardWeights}
	if halves {
		verbs[4] = BackwardInput
	}
	first, last := run == 0, run == s.Stages*s.Chunks-1
	return slices.DeleteFunc(verbs, func(v Verb) bool {
		return first && (v == ReceiveActivation || v == SendGradient) ||
			last && (v == SendActivation || v == ReceiveGradient) ||
			!halves && v == BackwardWeights
	})
}

func (v Verb) sends() bool    { return v == SendActivation || v == SendGradient }
func (v Verb) receives() bool { return v == ReceiveActivation || v == ReceiveGradient }
