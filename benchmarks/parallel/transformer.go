package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// transformer describes a GPT that learns to continue arithmetic sequences, and its parallel layout. The ranks
// receive it as JSON in their only argument.
type transformer struct {
	Width, Blocks, Places, Batch, Steps int

	Ranks, Split, Stages, Accumulate int
	Pipeline                         topology.PipelineKind
	Recompute                        bool
	File                             string // a file that a rank reports to
}

// transformerWords is the vocabulary size.
const transformerWords = 256

// on returns t with the given numbers of replicas, tensor-parallel shards and pipeline stages.
func (t transformer) on(replicas, split, stages int) transformer {
	t.Ranks, t.Split, t.Stages = replicas*split*stages, split, stages
	return t
}

// division describes t's parallel layout.
func (t transformer) division() string {
	text := fmt.Sprintf("%d×%d×%d", t.Ranks/t.Split/t.Stages, t.Split, t.Stages)
	if t.Stages > 1 {
		text += " " + t.Pipeline.String()
	}
	if t.Recompute {
		text += " recomputed"
	}
	return text
}

func (t transformer) argument() string {
	text, _ := json.Marshal(t) // cannot fail for numbers and strings
	return string(text)
}

// run trains t as a job.
func (t transformer) run(ctx context.Context, b *bench) (outcome, error) {
	return b.job(ctx, []string{"-np", strconv.Itoa(t.Ranks)}, t.argument())
}

// transformerRank returns the ranks' program. If after is not nil, it is called after every step.
func transformerRank(after func(t transformer, s *worker.Session) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		var t transformer
		if len(args) != 1 || json.Unmarshal([]byte(args[0]), &t) != nil {
			return worker.BadInput(errors.New("want a transformer, as JSON"))
		}
		gpt := nn.GPT{Vocabulary: transformerWords, Width: t.Width, Heads: 8, Blocks: t.Blocks}
		m, err := model.Of(nn.Net{Input: nn.Shape{t.Places}, Layer: gpt, Loss: nn.CrossEntropy{}, Seed: 1})
		if err != nil {
			return worker.BadInput(err)
		}
		state := &worker.State{
			Model: m, Optimizer: &optimizer.AdamW{}, Rate: worker.Constant(3e-4),
			Split: t.Split, Stages: t.Stages, Accumulate: t.Accumulate, Pipeline: t.Pipeline, Recompute: t.Recompute,
		}
		return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Samples: t.Batch * t.Steps, Batch: t.Batch, Epochs: 1, Seed: 1}) {
				_, err := s.Train(step, counted)
				if err == nil && after != nil {
					err = after(t, s)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// counted generates a sequence with a random start and an increment of 1, 2 or 3. The target is the same sequence
// shifted by one position.
func counted(sample int, inputs ...[]float32) error {
	random := rand.NewPCG(uint64(sample), 0)
	first, by := int(random.Uint64()%transformerWords), 1+int(random.Uint64()%3)
	for i := range inputs[0] {
		inputs[0][i], inputs[1][i] = float32((first+i*by)%transformerWords), float32((first+(i+1)*by)%transformerWords)
	}
	return nil
}
