package worker

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// progress is the part of the training state that is replicated on all ranks, even if the model is sharded: the
// step counters, State.Extra, the validation results and the data of Session.Keep. A rank that is behind receives
// it into a separate buffer, and adopts it only together with the model and optimizer shards of the same step.
type progress struct {
	counters
	tensors []Tensor // the values of State.common
	kept    kept
}

// counters holds the State's fields that are not tensors, such as the step number and the position in the data. It
// has a fixed size, so that it can be broadcast as bytes.
type counters struct {
	Step                                  int64
	BadInRow, Skipped, Rollbacks, BadStep int64
	ScaleExponent, ScaleSteps             int64
	Position                              [input.PositionWords]int64
	Stage                                 protocol.Stage
	Epoch, Weight                         int64
	Loss                                  float64
	Update                                update
	Lineage                               [64]byte
}

func (st *State) counters() counters {
	c := counters{
		Step:     int64(st.step),
		BadInRow: int64(st.bad.row), Skipped: int64(st.bad.skipped), Rollbacks: int64(st.bad.returns), BadStep: int64(st.bad.bad),
		ScaleExponent: int64(st.scaling.Exponent), ScaleSteps: int64(st.scaling.Steps),
		Position: [input.PositionWords]int64(st.position.Words()),
		Stage:    st.after.stage, Epoch: int64(st.after.epoch), Weight: int64(st.after.weight), Loss: st.after.loss,
		Update: st.last,
	}
	copy(c.Lineage[:], st.lineage)
	return c
}

// shareProgress broadcasts the step counters and the other replicated state (see progress) of the rank with number
// from. The ranks listed in to return what they received, and all others return nil. It is collective among the
// sender and the receivers.
func (r *recovery) shareProgress(from int, to []int) (p *progress, err error) {
	if len(to) == 0 || r.rank != from && !slices.Contains(to, r.rank) {
		return nil, nil
	}
	err = shardstore.Among(r.comm, from, to, func(c *collective.Comm, root int) (err error) {
		p, err = r.st.broadcastProgress(c, root)
		return err
	})
	if err != nil || r.rank == from {
		return nil, err
	}
	return p, nil
}

func (st *State) broadcastProgress(c *collective.Comm, root int) (*progress, error) {
	encoded, err := binary.Append(nil, binary.LittleEndian, st.counters())
	if err != nil {
		return nil, err
	}
	tensors := append([]Tensor{{Name: "counters", Data: kernels.Of(encoded)}}, st.common()...)
	firstKept := len(tensors)
	for _, e := range st.kept {
		tensors = append(tensors, Tensor{Name: e.name, Data: kernels.Of(e.data)})
	}
	if tensors, err = transfer.Tensors(c, root, tensors); err != nil {
		return nil, err
	}
	p := &progress{tensors: tensors[1:firstKept]}
	for _, t := range tensors[firstKept:] {
		e := keptEntry{name: t.Name}
		if len(t.Data.Bytes) > 0 {
			e.data = t.Data.Bytes
		}
		p.kept = append(p.kept, e)
	}
	_, err = binary.Decode(tensors[0].Data.Bytes, binary.LittleEndian, &p.counters)
	return p, err
}

// install overwrites st's step counters and other replicated state with p, which was received from another rank,
// and marks st as valid. It does nothing if p is nil.
func (st *State) install(p *progress) {
	if p == nil {
		return
	}
	for i, t := range st.common() {
		copy(t.Data.Bytes, p.tensors[i].Data.Bytes)
	}
	st.ready, st.step, st.kept, st.last = true, int(p.Step), p.kept, p.Update
	st.bad = badSteps{row: int(p.BadInRow), skipped: int(p.Skipped), returns: int(p.Rollbacks), bad: int(p.BadStep)}
	st.scaling = gradsync.Scale{Exponent: int(p.ScaleExponent), Steps: int(p.ScaleSteps)}
	st.position = input.PositionFromWords(p.Position[:])
	st.after = lastStepInfo{stage: p.Stage, epoch: int(p.Epoch), weight: int(p.Weight), loss: p.Loss}
	st.lineage = strings.TrimRight(string(p.Lineage[:]), "\x00")
}

// installValidation overwrites st's validation results with those in p, which was received from another rank.
// Unlike install, it changes nothing else.
func (st *State) installValidation(p *progress) {
	for i, t := range st.validated {
		copy(t.Data.Bytes, p.tensors[len(st.Extra)+i].Data.Bytes)
	}
}
