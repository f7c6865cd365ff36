package shardstore

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// A Reader reads a checkpoint on rank 0. It passes each piece to send, and checks that the checkpoint has the tensors
// in want, which have no data. It reports whether there was a checkpoint.
type Reader func(want []checkpoint.Tensor, send func(checkpoint.Piece) error) (found bool, err error)

// Load fills the ranks' parts from a checkpoint. Rank 0 reads it and broadcasts it piece by piece, so a rank needs
// memory for only one piece, and only rank 0 needs access to the directory. Load calls overwriting before it
// changes any part, and reports whether there was a checkpoint. It is collective.
func (c *Catalog) Load(read Reader, overwriting func()) (found bool, err error) {
	c.activity.Stay(steptime.Waits)
	l := loader{Catalog: c, parts: make([]*checkpoint.Part, len(c.tensors)), overwriting: overwriting}
	for i, p := range c.own {
		l.parts[c.index[p.Name]] = &c.own[i]
	}
	if c.comm.Rank() != 0 {
		return l.receive()
	}
	want, err := c.whole()
	if err != nil {
		return false, err
	}
	if found, err = read(want, l.send); err != nil {
		return false, err
	}
	last := header{Tensor: noCheckpoint}
	if found {
		last.Tensor = complete
	}
	return found, c.comm.Broadcast(last.vector(), 0)
}

// A loader distributes the pieces of a checkpoint to the ranks.
type loader struct {
	*Catalog
	parts       []*checkpoint.Part // by index in the catalog; nil if this rank has none
	overwriting func()
}

// A header precedes each piece of a checkpoint. The final header has no piece.
type header struct {
	Tensor       int64 // index in the catalog; in the final header, noCheckpoint or complete
	Axis, Blocks int64 // Blocks is 0 for the zero Cut
	From, To     int64
	At, Bytes    int64
}

const noCheckpoint, complete = -1, -2

// vector returns the memory of h.
func (h *header) vector() kernels.Vector {
	return kernels.Of(unsafe.Slice((*int64)(unsafe.Pointer(h)), unsafe.Sizeof(*h)/8))
}

// send broadcasts one piece with its header. It skips a piece that does not match the model. The Reader reports that
// mismatch after it has verified the checkpoint.
func (l *loader) send(p checkpoint.Piece) error {
	i, ok := l.index[p.Name]
	if !ok || l.tensors[i].Data.Type != p.Data.Type || !slices.Equal(l.tensors[i].Shape, p.Shape) {
		return nil
	}
	h := header{Tensor: int64(i), Axis: int64(p.Cut.Axis), From: int64(p.Cut.From), To: int64(p.Cut.To), At: int64(p.At), Bytes: int64(len(p.Data.Bytes))}
	if !p.Cut.IsZero() {
		h.Blocks = int64(max(p.Cut.Blocks, 1))
	}
	if err := l.comm.Broadcast(h.vector(), 0); err != nil {
		return err
	}
	return l.share(i, p)
}

// receive receives the pieces that rank 0 broadcasts.
func (l *loader) receive() (found bool, err error) {
	var h header
	var buffer []byte
	for {
		if err := l.comm.Broadcast(h.vector(), 0); err != nil {
			return false, err
		}
		if h.Tensor < 0 {
			return h.Tensor == complete, nil
		}
		if len(buffer) < int(h.Bytes) {
			buffer = Aligned(int(h.Bytes))
		}
		t := l.tensors[h.Tensor]
		p := checkpoint.Piece{At: int(h.At), Data: kernels.Vector{Type: t.Data.Type, Bytes: buffer[:h.Bytes]}}
		if h.Blocks > 0 {
			p.Cut = cut.Cut{Whole: t.Shape, Axis: int(h.Axis), Blocks: int(h.Blocks), From: int(h.From), To: int(h.To)}
		}
		if err := l.share(int(h.Tensor), p); err != nil {
			return false, err
		}
	}
}

// share broadcasts the data of one piece of a checkpoint tensor, after its header. Each rank copies the elements
// that belong to its own shard of that tensor.
func (l *loader) share(tensor int, p checkpoint.Piece) error {
	l.overwriting()
	l.activity.Set(steptime.Waits) // restarts the stall timer, since there was progress
	if err := l.comm.Broadcast(p.Data, 0); err != nil {
		return fmt.Errorf("state %s: %w", l.tensors[tensor].Name, err)
	}
	if own := l.parts[tensor]; own != nil {
		own.Fill(p)
	}
	return nil
}
