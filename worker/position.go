package worker

import (
	"encoding/json"
	"math"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// position is where a trajectory was when its world last changed. Where the global batch
// grows with the world, what a step consumes follows from it and the world since then; so it
// is part of the state, and travels with it.
type position struct {
	Step  int     `json:"step"`  // steps applied
	Epoch int     `json:"epoch"` // the epoch that the next one is of
	Used  int     `json:"used"`  // samples of it that had been used
	Done  int     `json:"done"`  // steps of it
	World int     `json:"world"` // ranks since then; 0 where their number doesn't matter
	Ranks float64 `json:"ranks"` // that the learning rate was meant for; fewer than World where it grew

	Series series `json:"series,omitzero"`
}

// scaleBatch makes p's batch one for each rank, and the rate that of a rank, where the program
// knows nothing of it. A new trajectory begins with the rate of one rank, and has Ramp steps to
// come to that of all.
func (st *State) scaleBatch(p Sampler, size int) Sampler {
	p.ScaleBatch, st.scales = true, true
	if st.step == 0 && st.position.World == 0 {
		st.position.World, st.position.Ranks = size, 1
	}
	return p
}

// find is where step number t begins, in a world of size ranks since from: after how many
// samples, and steps, of which epoch.
func (p Sampler) find(from position, t, size int) (epoch, used, done int) {
	t -= from.Step
	if t < p.steps(p.Samples-from.Used, size) {
		return from.Epoch, from.Used + t*p.global(size), from.Done + t
	}
	t -= p.steps(p.Samples-from.Used, size)
	per := p.steps(p.Samples, size)
	return from.Epoch + 1 + t/per, t % per * p.global(size), t % per
}

// ofEpoch is how many steps an epoch has.
func (p Sampler) ofEpoch(from position, epoch, size int) int {
	if epoch == from.Epoch {
		return from.Done + p.steps(p.Samples-from.Used, size)
	}
	return p.steps(p.Samples, size)
}

// total is how many steps all epochs have.
func (p Sampler) total(from position, size int) int {
	return from.Step + p.steps(p.Samples-from.Used, size) + (p.Epochs-1-from.Epoch)*p.steps(p.Samples, size)
}

// moved is from where a world of size ranks goes on, once so many steps were applied.
func (p Sampler) moved(from position, step, size, ramp int) position {
	switch {
	case !p.ScaleBatch:
		return from.Series.start()
	case from.World == 0:
		from.World, from.Ranks = size, float64(size)
		return from
	case from.World == size:
		return from
	}
	to := position{Step: step, World: size, Ranks: from.ranks(step, ramp), Series: from.Series}
	to.Epoch, to.Used, to.Done = p.find(from, step, from.World)
	return to
}

// ranks is the number of ranks that step number t's learning rate is meant for: that of the
// world or, in the first ramp steps of one that has grown, something on the way to it. The
// larger batch would be left behind by a rate that follows at once (Goyal et al. 2017,
// section 2.2; Lin et al. 2019, section 3).
func (from position) ranks(t, ramp int) float64 {
	world := float64(from.World)
	if n := t - from.Step; n < ramp && from.Ranks < world {
		return from.Ranks + (world-from.Ranks)*float64(n)/float64(ramp)
	}
	return world
}

// at is a schedule's rate for a number of ranks that need not be whole.
func (s Schedule) at(step int, ranks float64) float64 {
	lower := int(ranks)
	rate := s(step, lower)
	if part := ranks - float64(lower); part > 0 {
		rate += part * (s(step, lower+1) - rate)
	}
	return rate
}

// positionWords is the length of position.words.
const positionWords = 9

// words is a position as ranks send it to each other.
func (from position) words() []int64 {
	return []int64{
		int64(from.Step), int64(from.Epoch), int64(from.Used), int64(from.Done), int64(from.World), int64(math.Float64bits(from.Ranks)),
		int64(from.Series.Number), int64(from.Series.Step), int64(from.Series.Epoch),
	}
}

func positionFrom(w []int64) position {
	return position{int(w[0]), int(w[1]), int(w[2]), int(w[3]), int(w[4]), math.Float64frombits(uint64(w[5])), series{int(w[6]), int(w[7]), int(w[8])}}
}

// positionKey is where a checkpoint has it.
const positionKey = "position"

func (from position) store(m checkpoint.Meta) {
	text, _ := json.Marshal(from) // numbers that are finite
	m.Extra[positionKey] = string(text)
}

// positionOf is a checkpoint's. One that has none is of a job whose world never changed.
func positionOf(m checkpoint.Meta, world int) (position, error) {
	from := position{World: world, Ranks: float64(world)}
	if text, ok := m.Extra[positionKey]; ok {
		return from, json.Unmarshal([]byte(text), &from)
	}
	return from, nil
}
