package worker

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/ram"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Based is a Model that starts from one that exists. Its frozen weights are no part of the State: each
// rank has them from a file, so that a newcomer gets only what is trained, and a checkpoint holds no more.
type Based interface {
	Model
	// Base is the frozen weights, which are never written, and what tells their file from all others. The
	// digest is empty where there are none.
	Base() (frozen []Tensor, digest string)
	// Within has Compile return a *RoomError where a step would need more memory than so many bytes.
	// 0 means any. It reports whether the model has a base at all: one without takes no bound.
	Within(bytes int64) bool
}

// RoomError is where a step needs more memory than it may have.
type RoomError struct{ Needs int64 }

func (e *RoomError) Error() string {
	return fmt.Sprintf("a step needs %v, which is more memory than there is", ram.Bytes(e.Needs))
}

// baseNote is where a checkpoint keeps the digest of frozen weights.
const baseNote = "base"

func (st *State) base() (frozen []Tensor, digest string) {
	if m, ok := st.Model.(Based); ok {
		return m.Base()
	}
	return nil, ""
}

// checkBase refuses a checkpoint that was trained beside other frozen weights: its tensors would fit.
func (st *State) checkBase(m checkpoint.Meta) error {
	_, own := st.base()
	if saved := m.Extra[baseNote]; saved != own && own != "" {
		return BadInput(fmt.Errorf("it was trained with the frozen weights %.19s, and the model has %.19s: start from the same model and revision, in the same type, or without --resume",
			cmp.Or(saved, "(none)"), own))
	}
	return nil
}

// fit refuses a state that the host can't hold for all its ranks, before they fill it. It tells the model
// what is left for a step. It skips a divided model, which is still whole here: checkState and checkSteps price its role.
func (s *Session) fit() error {
	m, ok := s.st.Model.(Based)
	if !ok || s.st.roles != nil || !m.Within(0) {
		return nil
	}
	frozen, _ := m.Base()
	own := bytesIn(s.st.all) + bytesIn(m.Params()) // and their gradients
	b := budget{host: int64(ram.Total()), ranks: s.neighbours(), shared: bytesIn(frozen), own: own}
	if h := s.st.host; h != nil {
		once := bytesIn(s.st.all) - bytesIn(h.own)
		b.shared, b.own = b.shared+once, b.own-once
	}
	if b.host == 0 {
		return nil
	}
	s.budget = b
	m.Within(b.room())
	return BadInput(b.check())
}

// compile prepares the model for so many rows.
func (s *Session) compile(rows int) error {
	err := s.st.Model.Compile(rows)
	if short := (*RoomError)(nil); errors.As(err, &short) {
		return BadInput(s.budget.refuse(short.Needs, rows, s.st.Accumulate))
	}
	if err != nil {
		return fmt.Errorf("compiling the model for %d rows: %w", rows, err)
	}
	return nil
}

// neighbours is how many ranks this host has.
func (s *Session) neighbours() (n int) {
	for _, m := range s.gen.Members {
		if m.Host == s.gen.Members[s.rank].Host {
			n++
		}
	}
	return n
}

// budget is a host's memory, in bytes, and what its ranks need of it beside their steps.
type budget struct {
	host        int64
	ranks       int
	shared, own int64 // once for the host, and for each rank
}

// room is what a rank has for its step.
func (b budget) room() int64 { return max((b.host-b.shared)/int64(b.ranks)-b.own, 1) }

// check refuses states that leave no room.
func (b budget) check() error {
	needs := b.shared + int64(b.ranks)*b.own
	if needs <= b.host {
		return nil
	}
	remedy := "train adapters (nn.LoRA), or freeze layers"
	if fit := (b.host - b.shared) / b.own; fit > 0 {
		remedy = fmt.Sprintf("start at most %d on a host, or %s", fit, remedy)
	}
	return fmt.Errorf("weights, gradients and the optimizer's state need %v for each of %d ranks on this host, which has %v: %s",
		ram.Bytes(b.own), b.ranks, ram.Bytes(b.host-b.shared), remedy)
}

// refuse says what would fit in the place of a step of so many bytes and rows.
func (b budget) refuse(step int64, rows, accumulate int) error {
	remedy := "take shorter samples, fewer ranks on a host, or train fewer weights"
	if fit := int(b.room() / (step/int64(rows) + 1)); fit > 0 {
		remedy = fmt.Sprintf("%d rows would fit: take a smaller batch, or State.Accumulate = %d", fit, (rows*accumulate+fit-1)/fit)
	}
	return fmt.Errorf("steps of %d rows a rank need %v on this host, which has %v: %s",
		rows, ram.Bytes(b.shared+int64(b.ranks)*(b.own+step)), ram.Bytes(b.host), remedy)
}

func bytesIn(tensors []Tensor) (n int64) {
	for _, t := range tensors {
		n += int64(len(t.Data.Bytes))
	}
	return n
}
