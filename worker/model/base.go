package model

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/program"
)

// Base holds the frozen pretrained weights (from an nn.Base) that this rank uses, and their checksum.
type Base struct {
	Frozen []worker.Tensor // read-only; the shape of a bfloat16 tensor counts pairs of elements
	Digest string          // checksum of all pretrained weights; empty if nothing is frozen
}

// Base returns the frozen weights of the network's nn.Base, and their digest. It implements worker.HasFrozenBase.
func (m *Model) Base() (frozen []worker.Tensor, digest string) {
	if m.base == nil {
		return nil, ""
	}
	return copied(m.base.Frozen), m.base.Digest
}

// Within sets a memory limit for a network that has an nn.Base: Compile fails if a step needs more than the given
// number of bytes. Within reports whether the network has an nn.Base. If not, it has no effect.
func (m *Model) Within(bytes int64) bool {
	if m.base != nil {
		m.memoryLimit = bytes
	}
	return m.base != nil
}

// base loads the frozen weights that this rank holds, and returns them with the digest of all pretrained weights.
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
	if len(t.stored.nodes) > 0 { // even if this pipeline stage holds no frozen weights
		if b.Digest, err = of.Weights.Digest(); err != nil {
			return nil, fmt.Errorf("computing the digest of the frozen weights: %w", err)
		}
	}
	return b, nil
}

// limitedCPU is a CPU device that rejects programs that need more than the given number of bytes.
type limitedCPU struct {
	program.CPU
	bytes int64
}

// withMemoryLimit applies a memory limit to d if d is the CPU. A limit of 0 means no limit.
func withMemoryLimit(d program.Device, bytes int64) program.Device {
	if cpu, ok := d.(program.CPU); ok && bytes > 0 {
		return limitedCPU{cpu, bytes}
	}
	return d
}

func (b limitedCPU) Load(p *program.Program) (program.Step, error) {
	if needs := int64(p.Bytes()); needs > b.bytes {
		return nil, &worker.RoomError{Needs: needs}
	}
	return b.CPU.Load(p)
}
