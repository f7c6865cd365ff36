package worker

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/internal/aliasing"
)

// The remedies for a GPU that has run out of memory.
const (
	shrinkBatch  = "use a smaller batch or gradient accumulation"
	shrinkState  = "partition the model with State.ShardParameters, Split or Stages, or train fewer weights, as with LoRA"
	findGPUUsers = "check with nvidia-smi what else is using the GPU"
)

// adviseOnGPUMemory adds the remedies to err if the GPU has run out of memory during a session.
func (p *process) adviseOnGPUMemory(st *State, err error) error {
	if !errors.Is(err, cuda.ErrMemory) {
		return err
	}
	advice := shrinkBatch + ", or " + findGPUUsers
	if p.gpu != nil && !st.partitioned() {
		if _, total, failed := gpuhandle.Memory(p.gpu); failed == nil {
			advice = gpuMemoryAdvice(st.replicaBytesOnGPU(), int64(total))
		}
	}
	return fmt.Errorf("%w: %s", err, advice)
}

// replicaBytesOnGPU returns the GPU memory that a model that is not partitioned needs with any batch size.
func (st *State) replicaBytesOnGPU() int64 {
	frozen, _ := st.base()
	params := aliasing.Params(st.Model)
	bytes := bytesIn(frozen) + 2*bytesIn(params)
	for _, i := range sparseParams(st.Model) {
		bytes -= int64(len(params[i].Data.Bytes)) // it has no dense gradient
	}
	if st.updatesOnGPU() && !st.sharded() {
		bytes += bytesIn(st.optimizer)
	}
	return bytes
}

// gpuMemoryAdvice chooses the remedies by the share of a GPU's total bytes that the training state takes.
func gpuMemoryAdvice(state, total int64) string {
	sizes := fmt.Sprintf("the training state needs %v of the GPU's %v", ram.Bytes(state), ram.Bytes(total))
	switch {
	case state >= total:
		return sizes + " with any batch size: " + shrinkState
	case state >= total/2:
		return sizes + ": " + shrinkBatch + ", " + shrinkState
	}
	return sizes + ": " + shrinkBatch + ", or " + findGPUUsers
}
