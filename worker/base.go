package worker

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// HasFrozenBase is a Model that builds on a pretrained model with frozen weights. The frozen weights are not part
// of the State. Each rank loads them from a file, so only the trainable weights are sent to new ranks and saved in
// checkpoints.
type HasFrozenBase = Based

// Based is the original name of [HasFrozenBase], which documents it.
type Based interface {
	Model
	// Base returns the frozen weights, which are never modified, and a digest that identifies their file. The
	// digest is empty if there are no frozen weights.
	Base() (frozen []Tensor, digest string)
	// Within limits the memory of a training step, so that Compile returns a *RoomError if a step would need more
	// than bytes. 0 means no limit. The result reports whether the model has frozen pretrained weights. A model
	// without them ignores the limit.
	Within(bytes int64) bool
}

// A RoomError reports that a step needs more memory than is available. Needs is in bytes.
type RoomError struct{ Needs int64 }

func (e *RoomError) Error() string {
	return fmt.Sprintf("a step needs %v, which exceeds the available memory", ram.Bytes(e.Needs))
}

// baseNote is the checkpoint key for the digest of the frozen weights.
const baseNote = "base"

func (st *State) base() (frozen []Tensor, digest string) {
	if m, ok := st.Model.(HasFrozenBase); ok {
		return m.Base()
	}
	return nil, ""
}

// checkBase rejects a checkpoint that was trained with different frozen weights. Without this check, its tensors
// would load without an error.
func (st *State) checkBase(m checkpoint.Meta) error {
	_, own := st.base()
	if saved := m.Extra[baseNote]; saved != own && own != "" {
		return BadInput(fmt.Errorf("the checkpoint was trained with frozen weights %.19s, but the model has %.19s: "+
			"use the same model, revision and data type, or start without --resume",
			cmp.Or(saved, "(none)"), own))
	}
	return nil
}

// checkMemoryBudget returns an error if the training state of all local ranks would not fit in host memory. It runs
// before the ranks allocate that state, and tells the model how much memory remains for a step. It applies only to
// a model with frozen weights (see HasFrozenBase). It skips a model-parallel model, which is not partitioned yet at
// this point; checkState and checkSteps cover that case.
func (s *Session) checkMemoryBudget() error {
	m, ok := s.st.Model.(HasFrozenBase)
	if !ok || s.st.roles != nil || !m.Within(0) {
		return nil
	}
	frozen, _ := m.Base()
	own := bytesIn(s.st.all) + bytesIn(m.Params()) // parameters count twice, for their gradients
	b := budget{host: int64(ram.Total()), ranks: s.localRanks(), shared: bytesIn(frozen), own: own}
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

// compile compiles the model for the given number of rows.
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

// localRanks returns the number of ranks on this host.
func (s *Session) localRanks() (n int) {
	for _, m := range s.gen.Members {
		if m.Host == s.gen.Members[s.rank].Host {
			n++
		}
	}
	return n
}

// A budget holds a host's total memory and the memory that its ranks need for weights, gradients and optimizer
// state, in bytes.
type budget struct {
	host        int64
	ranks       int
	shared, own int64 // per host and per rank
}

// room returns the bytes that remain for one rank's training step after the host's weights, gradients and optimizer
// state. It is at least 1.
func (b budget) room() int64 { return max((b.host-b.shared)/int64(b.ranks)-b.own, 1) }

// check returns an error if the weights, gradients and optimizer state of the host's ranks alone exceed its memory.
func (b budget) check() error {
	needs := b.shared + int64(b.ranks)*b.own
	if needs <= b.host {
		return nil
	}
	remedy := "train adapters (nn.LoRA), or freeze layers"
	if fit := (b.host - b.shared) / b.own; fit > 0 {
		remedy = fmt.Sprintf("run at most %d per host, or %s", fit, remedy)
	}
	return fmt.Errorf("weights, gradients and optimizer state need %v for each of %d ranks on this host, which has %v: %s",
		ram.Bytes(b.own), b.ranks, ram.Bytes(b.host-b.shared), remedy)
}

// refuse returns the error for a training step that needs more than the available memory. The argument step is the
// number of bytes that each rank needs for its batch of rows. The error suggests settings that would fit.
func (b budget) refuse(step int64, rows, accumulate int) error {
	remedy := "use shorter samples or fewer ranks per host, or train fewer weights"
	if fit := int(b.room() / (step/int64(rows) + 1)); fit > 0 {
		remedy = fmt.Sprintf("%d rows would fit: use a smaller batch, or set State.Accumulate = %d", fit, (rows*accumulate+fit-1)/fit)
	}
	return fmt.Errorf("steps of %d rows per rank need %v on this host, which has %v: %s",
		rows, ram.Bytes(b.shared+int64(b.ranks)*(b.own+step)), ram.Bytes(b.host), remedy)
}

func bytesIn(tensors []Tensor) (n int64) {
	for _, t := range tensors {
		n += int64(len(t.Data.Bytes))
	}
	return n
}
