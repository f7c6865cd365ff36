//go:build gpu

package device_test

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control/seat"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

func split(st *worker.State)           { st.Split = 2 }
func stages(st *worker.State)          { st.Stages = 2 }
func shardParameters(st *worker.State) { st.ShardParameters = true }

// trainTwoRanks trains on two ranks that require a GPU. The result has the full model's weights.
func trainTwoRanks(t *testing.T, newState setup) (result, error) {
	return runTwoRanks(t, newState, train)
}

func runTwoRanks(t *testing.T, newState setup, run func(context.Context, *worker.State) (result, error)) (r result, err error) {
	library, _ := cudatest.Library(t, os.Getenv)
	states := make(chan *worker.State, 2)
	for range cap(states) {
		states <- newState(t)
	}
	var mu sync.Mutex
	job := seattest.Job{Ranks: cap(states), Main: func(ctx context.Context) error {
		at, _ := seat.Of(ctx)
		at.CUDADriver = library
		own, err := run(seat.With(ctx, at), <-states)
		mu.Lock()
		defer mu.Unlock()
		if own.weights != nil {
			r.weights, r.device, r.staleOnHost = own.weights, own.device, own.staleOnHost
		}
		for sample, output := range own.outputs {
			if output != nil {
				r.outputs[sample] = output
			}
		}
		return err
	}}
	err = job.Run()
	return r, err
}

// heldByDriver counts the fake driver's allocations and handles. It is 0 on a real GPU.
func heldByDriver(t *testing.T) int32 {
	if _, fake := cudatest.Library(t, os.Getenv); !fake {
		return 0
	}
	return fakeFunction[func() int32](t, "fakeHeld")()
}

// observePartitioned compares two ranks on the GPU with the whole model on the CPU.
func observePartitioned(t *testing.T, newState setup) outcome {
	newState = newState.with(watched)
	before := heldByDriver(t)
	got, err := trainTwoRanks(t, newState)
	must(t, err)
	if after := heldByDriver(t); after != before {
		t.Errorf("the job leaked %d GPU allocations or handles", after-before)
	}
	compareWithCPU(t, got, newState.with(func(st *worker.State) { st.Split, st.Stages, st.ShardParameters = 0, 0, false }))
	passes, _, _ := strings.Cut(got.device, " ")
	return outcome{passes, got.optimizerDevice(), "matches the CPU, on two ranks"}
}

func TestPartitionedModelWithoutKernelFailsToRequireGPU(t *testing.T) {
	for name, partition := range map[string]func(*worker.State){"Split": split, "Stages": stages, "ShardParameters": shardParameters} {
		_, err := trainTwoRanks(t, layers(cpuOnlyLayer, embedding, nn.Linear{Out: 4}).with(partition))
		if want := "--require-gpu: the whole step runs on the CPU"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
}

func TestEveryStageSaysWhySparseTablesLeaveTheGPU(t *testing.T) {
	newState := layers(sparse, nn.Linear{Out: 4}, nn.Linear{Out: 4}).with(stages).with(optimizedBy[optimizer.Muon])
	_, err := trainTwoRanks(t, newState)
	if err == nil || !strings.Contains(err.Error(), "cannot update embedding rows") || strings.Contains(err.Error(), "has compiled its step") {
		t.Errorf("error %v, want only the embedding as the reason", err)
	}
}

func TestPartitionedModelUsesNoGPUWithDeviceAuto(t *testing.T) {
	selectDevice(t, "auto", "false")
	if r, err := train(t.Context(), mlp.with(shardParameters)(t)); err != nil || r.device != "cpu" {
		t.Errorf("trained on %q with the error %v, want the CPU", r.device, err)
	}
}
