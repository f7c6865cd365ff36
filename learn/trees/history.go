package trees

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"slices"
)

// roundResult holds the trees of one boosting round and the model's metrics after it.
type roundResult struct {
	trees                []tree // by output
	training, validation measure
	stamp                uint32 // a checksum of the history up to here
}

// history holds the completed boosting rounds. The field bytes is their encoding, and is the entire state that
// ranks share and checkpoints store. It consists of a head followed by the rounds:
//
//	head:   float64 delta of the Huber loss, float64 base score of each output
//	round:  four float64 (training loss and metric, validation loss and metric), then a tree for each output
//	tree:   uint32 number of nodes, then the nodes
//	leaf:   int32 -1, float32 cover, float32 value
//	split:  int32 column, float32 cover, float32 gain, int32 left child, 256-bit set of the bins that go left
type history struct {
	objective
	rounds []roundResult
	bytes  []byte
	best   int // the number of rounds with the lowest validation loss
}

func (h *history) add(l roundResult) {
	le, b := binary.LittleEndian, h.bytes
	numbers := []float64{l.training.loss, l.training.second, l.validation.loss, l.validation.second}
	if len(b) == 0 {
		numbers = slices.Concat([]float64{h.delta}, h.base, numbers)
	}
	for _, x := range numbers {
		b = le.AppendUint64(b, math.Float64bits(x))
	}
	for _, t := range l.trees {
		b = le.AppendUint32(b, uint32(len(t)))
		for _, n := range t {
			b = le.AppendUint32(le.AppendUint32(b, uint32(n.column)), math.Float32bits(n.cover))
			if n.column < 0 {
				b = le.AppendUint32(b, math.Float32bits(n.value))
				continue
			}
			b = le.AppendUint32(le.AppendUint32(b, math.Float32bits(n.gain)), uint32(n.left))
			for _, word := range n.set {
				b = le.AppendUint64(b, word)
			}
		}
	}
	h.note(l, b)
}

// note appends the boosting round l to h and updates the best round. bytes is the encoded history including that
// round.
func (h *history) note(l roundResult, bytes []byte) {
	if n := len(h.rounds); n > 0 {
		l.stamp = h.rounds[n-1].stamp
	}
	l.stamp = crc32.Update(l.stamp, crc32.IEEETable, bytes[len(h.bytes):])
	h.rounds, h.bytes = append(h.rounds, l), bytes
	if h.best == 0 || l.validation.loss < h.rounds[h.best-1].validation.loss {
		h.best = len(h.rounds)
	}
}

// over reports whether training is finished.
func (h *history) over(o Options) bool {
	return len(h.rounds) >= o.Trees || o.Patience > 0 && len(h.rounds)-h.best >= o.Patience
}

// readHistory decodes the boosting rounds from the checkpointed bytes kept, and stops at the round where the
// options would end training. It never modifies kept.
func readHistory(kept []byte, outputs, columns int, o Options) (*history, error) {
	h, r := &history{objective: objective{name: o.Objective, base: make([]float64, outputs), delta: o.Delta, level: o.Quantile}}, reader{rest: kept}
	if len(kept) == 0 {
		return h, nil
	}
	h.delta = r.float64()
	for output := range h.base {
		h.base[output] = r.float64()
	}
	for len(h.rounds) == 0 || len(r.rest) > 0 && !h.over(o) {
		l := roundResult{training: measure{r.float64(), r.float64()}, validation: measure{r.float64(), r.float64()}}
		for range outputs {
			l.trees = append(l.trees, r.tree(columns))
		}
		if r.broken {
			return nil, errors.New("the saved trees are damaged: resume from another checkpoint, or start over")
		}
		end := len(kept) - len(r.rest)
		h.note(l, kept[:end:end])
	}
	return h, nil
}

// reader decodes numbers from bytes. Past the end it returns zeros and sets broken.
type reader struct {
	rest   []byte
	broken bool
}

func (r *reader) uint32() (x uint32) {
	if len(r.rest) < 4 {
		r.broken = true
		return 0
	}
	x, r.rest = binary.LittleEndian.Uint32(r.rest), r.rest[4:]
	return x
}

func (r *reader) uint64() uint64   { return uint64(r.uint32()) | uint64(r.uint32())<<32 }
func (r *reader) float32() float32 { return math.Float32frombits(r.uint32()) }
func (r *reader) float64() float64 { return math.Float64frombits(r.uint64()) }

func (r *reader) tree(columns int) tree {
	const leafBytes = 12
	size := int(r.uint32())
	if size <= 0 || size > len(r.rest)/leafBytes {
		r.broken = true
		return nil
	}
	t := make(tree, size)
	for i := range t {
		n := &t[i]
		if n.column, n.cover = int32(r.uint32()), r.float32(); n.column == -1 {
			n.value = r.float32()
			continue
		}
		n.gain, n.left, n.set = r.float32(), int32(r.uint32()), set{r.uint64(), r.uint64(), r.uint64(), r.uint64()}
		if n.column < 0 || int(n.column) >= columns || int(n.left) <= i || int(n.left) >= size-1 {
			r.broken = true
		}
	}
	return t
}
