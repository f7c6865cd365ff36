//go:build gpu

package device_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/ebitengine/purego"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// watchedSGD reveals where shards are updated, because the GPU leaves the host's momentum unchanged.
type watchedSGD struct {
	*optimizer.SGD
	momenta *[]worker.Tensor // of all shards
}

func watched(st *worker.State) {
	st.Optimizer = watchedSGD{&optimizer.SGD{Momentum: 0.9}, new([]worker.Tensor)}
}

func (o watchedSGD) Another() worker.Optimizer {
	return watchedSGD{o.SGD.Another().(*optimizer.SGD), o.momenta}
}

func (o watchedSGD) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	state, err := o.SGD.Init(params)
	*o.momenta = append(*o.momenta, state[1:]...)
	return state, err
}

// hostState returns a copy of host memory that changes in every step if the optimizer runs on the CPU. The params must
// be from before the loop, in which Model.Params would download them.
func hostState(st *worker.State, params []worker.Tensor) []float32 {
	if o, ok := st.Optimizer.(watchedSGD); ok {
		return flatten(*o.momenta)
	}
	return flatten(params)
}

// fakeFunction returns a function that only the fake driver has, or skips the test.
func fakeFunction[F any](t *testing.T, name string) (f F) {
	library, fake := cudatest.Library(t, os.Getenv)
	if !fake {
		t.Skip("needs the fake driver")
	}
	_, err := cuda.Devices(library) // initializes the driver, which resets its settings
	must(t, err)
	handle, err := purego.Dlopen(library, purego.RTLD_NOW)
	must(t, err)
	purego.RegisterLibFunc(&f, handle, name)
	return f
}

// A pipeline stage allocates the activations of an evaluation on first use, which displaces the shards from a full GPU.
func TestShardsLeaveAFullGPU(t *testing.T) {
	obey, megabytes := fakeFunction[func(string) int32](t, "fakeObey"), fakeFunction[func() int32](t, "fakeMegabytes")
	t.Cleanup(func() { obey("") })
	var want []float32
	for _, fullAfter := range []int{2, 1, 0} { // steps
		obey("devices=1")
		var idle sync.WaitGroup
		idle.Add(2)
		fill := sync.OnceFunc(func() {
			idle.Wait()
			obey(fmt.Sprint("devices=1 memory=", (megabytes()+2)*1e6))
		})
		reach := func(steps int) {
			if steps == fullAfter {
				idle.Done()
				fill()
			}
		}
		got, err := runTwoRanks(t, mlp.with(stages).with(watched), func(ctx context.Context, st *worker.State) (r result, err error) {
			err = worker.Run(ctx, st, func(ctx context.Context, s *worker.Session) error {
				reach(0)
				for step := range s.Steps(worker.Sampler{Samples: 4, Batch: 2, Epochs: 1}) {
					before := hostState(st, nil)
					_, _ = s.Train(step, readSample) // s.Err has the errors
					if onGPU := slices.Equal(hostState(st, nil), before); onGPU != (step.Number < fullAfter) {
						t.Errorf("full after %d steps: step %d updated on the GPU: %v", fullAfter, step.Number+1, onGPU)
					}
					reach(step.Number + 1)
					_ = r.evaluate(ctx, s)
				}
				if s.Rank() == 0 {
					r.weights = trainedWeights(s)
				}
				return s.Err()
			})
			return r, err
		})
		must(t, err)
		if want == nil {
			want = got.weights
		} else if !slices.Equal(got.weights, want) {
			t.Errorf("full after %d steps: the weights differ from those that stayed on the GPU", fullAfter)
		}
	}
}

// With ShardOptimizer, the first pass allocates the gradients, after the shards have taken their memory.
func TestShardsLeaveRoomOnGPUForGradients(t *testing.T) {
	resize, newState := dryGPU(t), wideAdam.with(shardOptimizer)
	var outcomes []string
	for megabytes := 62; megabytes < 116; megabytes += 5 {
		resize(megabytes)
		if r, err := train(t.Context(), newState(t)); err != nil {
			outcomes = append(outcomes, "fails")
		} else {
			outcomes = append(outcomes, r.device[:3])
		}
	}
	if got := slices.Compact(slices.Clone(outcomes)); !slices.Equal(got, []string{"fails", "GPU"}) {
		t.Errorf("with growing memory: %v, want failures only below one size", outcomes)
	}
}

func TestPartitionedWeightsAreUploadedToTheGPUOnce(t *testing.T) {
	uploaded := fakeFunction[func() int32](t, "fakeUploaded")
	const width, steps = 300, 2
	const weights = 4 * 2 * width * width
	wide := layers(embedding, nn.Linear{Out: width}, nn.Linear{Out: width}, nn.Linear{Out: width})
	for name, partition := range map[string]func(*worker.State){"Split": split, "Stages": stages} {
		uploaded()
		_, err := trainTwoRanks(t, wide.with(partition))
		must(t, err)
		const want = 1 + steps + 1 // the weights, each step's gradients, and the weights for the evaluation
		if got := float64(uploaded()) / weights; got < want || got > want+1 {
			t.Errorf("%s uploaded %.1f times the weights, want %d and the activations", name, got, want)
		}
	}
}

func TestForwardOnGPUSeesWeightsChangedAfterTheLoop(t *testing.T) {
	selectDevice(t, "cuda", "true")
	for _, st := range []*worker.State{mlp(t), mlp.with(shardOptimizer)(t)} {
		must(t, worker.Run(t.Context(), st, func(ctx context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Samples: 2, Batch: 2, Epochs: 1}) {
				_, _ = s.Train(step, readSample) // evaluate returns the error
			}
			if err := new(result).evaluate(ctx, s); err != nil {
				return err
			}
			for _, p := range st.Model.Params() {
				clear(p.Data.Bytes)
			}
			out, err := st.Model.Forward()
			if err == nil && slices.Max(kernels.As[float32](out.Data)) != 0 {
				t.Errorf("ShardOptimizer %v: weights of 0 gave outputs that are not 0", st.ShardOptimizer)
			}
			return err
		}))
	}
}
