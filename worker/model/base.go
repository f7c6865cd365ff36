package model

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/program"
)

// Base is what a batch has of a model that exists.
type Base struct {
	Frozen []worker.Tensor // in memory that must not be written; bfloat16 counts in pairs
	Digest string          // of all its weights; empty where nothing is frozen
}

// Base is the frozen weights of the network's nn.Base, and their digest.
func (m *Model) Base() (frozen []worker.Tensor, digest string) {
	if m.base == nil {
		return nil, ""
	}
	return copied(m.base.Frozen), m.base.Digest
}

// Within has Compile refuse a step of a network with an nn.Base that needs more than so many bytes.
// It reports whether the network has one.
func (m *Model) Within(bytes int64) bool {
	if m.base != nil {
		m.room = bytes
	}
	return m.base != nil
}

// base loads the frozen weights that this rank holds, and returns them with the digest of all.
func (t *tape) base(of *nn.Base, held func(*node) bool) (b *Base, err error) {
	if of == nil {
		return nil, nil
	}
	var own leaves
	for _, n := range t.stored.nodes {
		if held(n) {
			n.data, own.nodes = n.values(), append(own.nodes, n)
		}
	}
	b = &Base{Frozen: own.tensors()}
	if len(t.stored.nodes) > 0 { // also in a stage that has none of them
		if b.Digest, err = of.Weights.Digest(); err != nil {
			return nil, fmt.Errorf("the digest of the frozen weights: %w", err)
		}
	}
	return b, nil
}

// bounded is a processor that takes no more than so many bytes for a program.
type bounded struct {
	program.CPU
	bytes int64
}

// within bounds a device that is the processor. 0 bytes means any.
func within(d program.Device, bytes int64) program.Device {
	if cpu, ok := d.(program.CPU); ok && bytes > 0 {
		return bounded{cpu, bytes}
	}
	return d
}

func (b bounded) Load(p *program.Program) (program.Step, error) {
	if needs := int64(p.Bytes()); needs > b.bytes {
		return nil, &worker.RoomError{Needs: needs}
	}
	return b.CPU.Load(p)
}
