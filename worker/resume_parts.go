package worker

import (
	"context"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// resumeParts loads a checkpoint into a partitioned state, as Session.first does for a replicated one. Rank 0 reads
// the checkpoint and broadcasts it piece by piece, and each rank keeps the data that belongs to its shards. A rank
// therefore needs memory for only one extra piece, and only rank 0 needs access to the directory. If there is no
// checkpoint, the tensors are unchanged. It is collective.
func (s *Session) resumeParts() (resumed bool, err error) {
	st := s.st
	if s.p.saves.Dir == "" {
		return false, nil
	}
	parts, c, err := s.shardCatalog()
	if err != nil {
		return false, err
	}
	s.p.doing.Stay(steptime.Waits)
	d := checkpointStreamer{s: s, catalog: c, own: make([]*checkpoint.Part, len(c.tensors))}
	for i, p := range parts {
		d.own[c.index[p.Name]] = &parts[i]
	}
	if s.rank == 0 {
		err = d.deal()
	} else {
		err = d.receive()
	}
	if err != nil {
		return false, err
	}
	counts := st.counts()
	if err := s.comm.Broadcast(kernels.Of(counts), 0); err != nil {
		return false, err
	}
	if !d.resumed {
		st.lineage = textOf(counts[len(counts)-1-nameWords:])
		return false, nil
	}
	st.adopt(counts)
	return true, nil
}

// A checkpointStreamer distributes the pieces of a checkpoint to the ranks.
type checkpointStreamer struct {
	s       *Session
	catalog *catalog
	own     []*checkpoint.Part // by catalog index; nil if this rank has no shard
	dealt   bool               // at least one piece was sent
	resumed bool
}

// Fields of the header that rank 0 broadcasts before each piece of a checkpoint. The final header has no tensor.
const (
	pieceTensor = iota // the tensor's catalog index, or noCheckpoint, or checkpointDealt
	pieceAxis
	pieceBlocks // 0 for the zero Cut
	pieceFrom
	pieceTo
	pieceAt
	pieceBytes
	pieceWords

	noCheckpoint, checkpointDealt = -1, -2
)

// deal reads the checkpoint and broadcasts its pieces. It runs on rank 0.
func (d *checkpointStreamer) deal() error {
	want, err := d.catalog.whole()
	if err != nil {
		return err
	}
	read := func(ctx context.Context, run string) (checkpoint.Found, error) {
		return d.s.p.archive.Stream(ctx, run, d.send)
	}
	err = d.s.firstBy(read, func(got []checkpoint.Tensor) error {
		d.resumed = true
		return checkpoint.Check(want, got)
	})
	last := [pieceWords]int64{pieceTensor: noCheckpoint}
	switch {
	case err != nil:
		return err
	case d.resumed:
		last[pieceTensor], d.s.st.torn = checkpointDealt, true // the state is torn until all ranks have the whole checkpoint
	case d.dealt: // the checkpoint was removed while it was read
		return errTorn
	}
	return d.s.comm.Broadcast(kernels.Of(last[:]), 0)
}

// send broadcasts one piece of a checkpoint's tensor, with its header. It skips a piece that does not match the
// model; that mismatch is reported after the checkpoint has been verified.
func (d *checkpointStreamer) send(p checkpoint.Piece) error {
	i, ok := d.catalog.index[p.Name]
	if !ok || d.catalog.tensors[i].Data.Type != p.Data.Type || !slices.Equal(d.catalog.tensors[i].Shape, p.Shape) {
		return nil
	}
	words := [pieceWords]int64{int64(i), int64(p.Cut.Axis), 0, int64(p.Cut.From), int64(p.Cut.To), int64(p.At), int64(len(p.Data.Bytes))}
	if !p.Cut.IsZero() {
		words[pieceBlocks] = int64(max(p.Cut.Blocks, 1))
	}
	if err := d.s.comm.Broadcast(kernels.Of(words[:]), 0); err != nil {
		return err
	}
	return d.share(i, p)
}

// receive receives the pieces of the checkpoint that rank 0 broadcasts, and copies them into this rank's shards. It
// runs on all ranks but 0.
func (d *checkpointStreamer) receive() error {
	var w [pieceWords]int64
	var room []int64 // aligned for any type
	for {
		if err := d.s.comm.Broadcast(kernels.Of(w[:]), 0); err != nil {
			return err
		}
		if w[pieceTensor] < 0 {
			d.resumed = w[pieceTensor] == checkpointDealt
			return nil
		}
		t, n := d.catalog.tensors[w[pieceTensor]], int(w[pieceBytes]+7)/8
		room = slices.Grow(room[:0], n)[:n]
		p := checkpoint.Piece{At: int(w[pieceAt]), Data: kernels.Vector{Type: t.Data.Type, Bytes: kernels.Of(room).Bytes[:w[pieceBytes]]}}
		if w[pieceBlocks] > 0 {
			p.Cut = Cut{Whole: t.Shape, Axis: int(w[pieceAxis]), Blocks: int(w[pieceBlocks]), From: int(w[pieceFrom]), To: int(w[pieceTo])}
		}
		if err := d.share(int(w[pieceTensor]), p); err != nil {
			return err
		}
	}
}

// share broadcasts the data of a checkpoint piece whose header was already sent, and copies the part that this rank
// holds into its shard.
func (d *checkpointStreamer) share(tensor int, p checkpoint.Piece) error {
	d.dealt, d.s.st.ready, d.s.st.torn = true, false, true
	d.s.p.doing.Set(steptime.Waits) // reset the stall timer, since there was progress
	if err := d.s.comm.Broadcast(p.Data, 0); err != nil {
		return fmt.Errorf("state %s: %w", d.catalog.tensors[tensor].Name, err)
	}
	if own := d.own[tensor]; own != nil {
		own.Fill(p)
	}
	return nil
}
