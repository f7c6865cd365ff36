package input

import (
	"encoding/json"
	"math"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// A Position records the step, the epoch and the samples used at the time when the number of ranks last changed. If
// the global batch grows with the number of ranks, later steps' samples can be computed only from this point and
// the current number of ranks. The position is therefore part of the training state.
type Position struct {
	Step  int     `json:"step"`  // steps applied
	Epoch int     `json:"epoch"` // epoch of the next step
	Used  int     `json:"used"`  // samples used in that epoch
	Done  int     `json:"done"`  // steps done in that epoch
	World int     `json:"world"` // number of ranks since then; 0 if it does not matter
	Ranks float64 `json:"ranks"` // ranks that the learning rate was scaled for; less than World after growth

	Series Series `json:"series,omitzero"`
}

// Find returns the epoch of step t, and how many samples and steps of that epoch precede the step. It counts from
// the given position, after which the job has had size ranks.
func (p Sampling) Find(from Position, t, size int) (epoch, used, done int) {
	t -= from.Step
	if t < p.steps(p.Samples-from.Used, size) {
		return from.Epoch, from.Used + t*p.global(size), from.Done + t
	}
	t -= p.steps(p.Samples-from.Used, size)
	per := p.steps(p.Samples, size)
	return from.Epoch + 1 + t/per, t % per * p.global(size), t % per
}

// StepsInEpoch returns the number of steps in the given epoch, for a job that has had size ranks since the position
// from.
func (p Sampling) StepsInEpoch(from Position, epoch, size int) int {
	if epoch == from.Epoch {
		return from.Done + p.steps(p.Samples-from.Used, size)
	}
	return p.steps(p.Samples, size)
}

// Total returns the number of steps in all epochs, for a job that has had size ranks since the position from.
func (p Sampling) Total(from Position, size int) int {
	return from.Step + p.steps(p.Samples-from.Used, size) + (p.Epochs-1-from.Epoch)*p.steps(p.Samples, size)
}

// Resized returns the position in the data from which a job with size ranks continues, given its previous position
// (from) and the number of steps applied so far.
func (p Sampling) Resized(from Position, step, size, ramp int) Position {
	switch {
	case !p.ScaleBatch:
		return from.Series.Start()
	case from.World == 0:
		from.World, from.Ranks = size, float64(size)
		return from
	case from.World == size:
		return from
	}
	to := Position{Step: step, World: size, Ranks: from.RateRanks(step, ramp), Series: from.Series}
	to.Epoch, to.Used, to.Done = p.Find(from, step, from.World)
	return to
}

// RateRanks returns the number of ranks that step t's learning rate is scaled for. It is the job's size, or an
// interpolated value during the first ramp steps after the job has grown. Raising the rate abruptly can destabilize
// training (Goyal et al. 2017, section 2.2; Lin et al. 2019, section 3).
func (from Position) RateRanks(t, ramp int) float64 {
	world := float64(from.World)
	if n := t - from.Step; n < ramp && from.Ranks < world {
		return from.Ranks + (world-from.Ranks)*float64(n)/float64(ramp)
	}
	return world
}

// PositionWords is the number of int64 values in an encoded position (see Position.Words).
const PositionWords = 9

// Words encodes a position for sending to other ranks.
func (from Position) Words() []int64 {
	return []int64{
		int64(from.Step), int64(from.Epoch), int64(from.Used), int64(from.Done), int64(from.World), int64(math.Float64bits(from.Ranks)),
		int64(from.Series.Number), int64(from.Series.Step), int64(from.Series.Epoch),
	}
}

// PositionFromWords decodes the result of Position.Words.
func PositionFromWords(w []int64) Position {
	return Position{int(w[0]), int(w[1]), int(w[2]), int(w[3]), int(w[4]), math.Float64frombits(uint64(w[5])), Series{int(w[6]), int(w[7]), int(w[8])}}
}

// positionKey is the key in a checkpoint's metadata for the training position: the step, the epoch and the samples
// used.
const positionKey = "position"

// Store writes the position to a checkpoint's metadata.
func (from Position) Store(m checkpoint.Meta) {
	text, _ := json.Marshal(from) // cannot fail for finite numbers
	m.Extra[positionKey] = string(text)
}

// StoredPosition returns the training position (step, epoch and samples used) that a checkpoint stores. A checkpoint
// that stores none is from a job that was never resized.
func StoredPosition(m checkpoint.Meta, world int) (Position, error) {
	from := Position{World: world, Ranks: float64(world)}
	if text, ok := m.Extra[positionKey]; ok {
		return from, json.Unmarshal([]byte(text), &from)
	}
	return from, nil
}

// A Series is a sequence of loops over Steps that share one epoch count. A loop continues the series of the
// previous loop if it has the same sampler and more epochs, as in a program with one loop per epoch. Any other loop
// starts a new series, and therefore trains all of its epochs:
//
//	Steps(a, Epochs: 1)   series 0, epoch 0
//	Steps(a, Epochs: 3)   series 0, epochs 1 and 2
//	Steps(a, Epochs: 1)   series 1, epoch 3
//	Steps(b, Epochs: 2)   series 2, epochs 4 and 5
//
// The training function restarts from its first line in every generation, and skips the loops of any series that
// the state has already completed.
type Series struct {
	Number int `json:"number"`
	Step   int `json:"step"`  // steps before the series
	Epoch  int `json:"epoch"` // epochs before the series
}

// Start returns the training position (step and epoch) at which the series of loops begins.
func (g Series) Start() Position { return Position{Step: g.Step, Epoch: g.Epoch, Series: g} }
