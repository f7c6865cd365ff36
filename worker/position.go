package worker

import (
	"encoding/json"
	"math"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// A position records the step, the epoch and the samples used at the time when the number of ranks last changed. If
// the global batch grows with the number of ranks, later steps' samples can be computed only from this point and
// the current number of ranks. The position is therefore part of the training state.
type position struct {
	Step  int     `json:"step"`  // steps applied
	Epoch int     `json:"epoch"` // epoch of the next step
	Used  int     `json:"used"`  // samples used in that epoch
	Done  int     `json:"done"`  // steps done in that epoch
	World int     `json:"world"` // number of ranks since then; 0 if it does not matter
	Ranks float64 `json:"ranks"` // ranks that the learning rate was scaled for; less than World after growth

	Series series `json:"series,omitzero"`
}

// scaleBatch applies --scale-batch: the program's batch size and learning rate become per-rank values. A new run
// starts with the rate of one rank and reaches that of all ranks after Ramp steps.
func (st *State) scaleBatch(p Sampler, size int) Sampler {
	p.ScaleBatch, st.scales = true, true
	if st.step == 0 && st.position.World == 0 {
		st.position.World, st.position.Ranks = size, 1
	}
	return p
}

// find returns the epoch of step t, and how many samples and steps of that epoch precede the step. It counts from
// the given position, after which the job has had size ranks.
func (p Sampler) find(from position, t, size int) (epoch, used, done int) {
	t -= from.Step
	if t < p.steps(p.Samples-from.Used, size) {
		return from.Epoch, from.Used + t*p.global(size), from.Done + t
	}
	t -= p.steps(p.Samples-from.Used, size)
	per := p.steps(p.Samples, size)
	return from.Epoch + 1 + t/per, t % per * p.global(size), t % per
}

// ofEpoch returns the number of steps in an epoch.
func (p Sampler) ofEpoch(from position, epoch, size int) int {
	if epoch == from.Epoch {
		return from.Done + p.steps(p.Samples-from.Used, size)
	}
	return p.steps(p.Samples, size)
}

// total returns the number of steps in all epochs.
func (p Sampler) total(from position, size int) int {
	return from.Step + p.steps(p.Samples-from.Used, size) + (p.Epochs-1-from.Epoch)*p.steps(p.Samples, size)
}

// moved returns the position in the data from which a job with size ranks continues, given its previous position
// (from) and the number of steps applied so far.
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

// ranks returns the number of ranks that step t's learning rate is scaled for. It is the job's size, or an
// interpolated value during the first ramp steps after the job has grown. Raising the rate abruptly can destabilize
// training (Goyal et al. 2017, section 2.2; Lin et al. 2019, section 3).
func (from position) ranks(t, ramp int) float64 {
	world := float64(from.World)
	if n := t - from.Step; n < ramp && from.Ranks < world {
		return from.Ranks + (world-from.Ranks)*float64(n)/float64(ramp)
	}
	return world
}

// at interpolates a schedule for a fractional number of ranks.
func (s Schedule) at(step int, ranks float64) float64 {
	lower := int(ranks)
	rate := s(step, lower)
	if part := ranks - float64(lower); part > 0 {
		rate += part * (s(step, lower+1) - rate)
	}
	return rate
}

// positionWords is the number of int64 values in an encoded position (see position.words).
const positionWords = 9

// words encodes a position for sending to other ranks.
func (from position) words() []int64 {
	return []int64{
		int64(from.Step), int64(from.Epoch), int64(from.Used), int64(from.Done), int64(from.World), int64(math.Float64bits(from.Ranks)),
		int64(from.Series.Number), int64(from.Series.Step), int64(from.Series.Epoch),
	}
}

func positionFrom(w []int64) position {
	return position{int(w[0]), int(w[1]), int(w[2]), int(w[3]), int(w[4]), math.Float64frombits(uint64(w[5])), series{int(w[6]), int(w[7]), int(w[8])}}
}

// positionKey is the key in a checkpoint's metadata for the training position: the step, the epoch and the samples
// used.
const positionKey = "position"

func (from position) store(m checkpoint.Meta) {
	text, _ := json.Marshal(from) // cannot fail for finite numbers
	m.Extra[positionKey] = string(text)
}

// positionOf returns the training position (step, epoch and samples used) that a checkpoint stores. A checkpoint
// that stores none is from a job that was never resized.
func positionOf(m checkpoint.Meta, world int) (position, error) {
	from := position{World: world, Ranks: float64(world)}
	if text, ok := m.Extra[positionKey]; ok {
		return from, json.Unmarshal([]byte(text), &from)
	}
	return from, nil
}
