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
	Sharding                         string // ShardOptimizer, ShardParameters, ShareState, or empty for none
	TableRows                        int    // if not 0, the rows of a row-sharded table that replaces the GPT's input embedding
	File                             string // a file that a rank reports to
}

// transformerWords is the vocabulary size.
const transformerWords = 256

// on returns t with the given numbers of replicas, tensor-parallel shards and pipeline stages.
func (t transformer) on(replicas, split, stages int) transformer {
	t.Ranks, t.Split, t.Stages = replicas*split*stages, split, stages
	return t
}

// with returns a copy of t that uses the given kind of sharding, which is the name of a worker.State field such as
// "ShardOptimizer".
func (t transformer) with(sharding string) transformer {
	t.Sharding = sharding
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
	if t.Sharding != "" {
		text += " " + t.Sharding
	}
	if t.TableRows > 0 {
		text += " Divided"
	}
	return text
}

func (t transformer) argument() string {
	text, _ := json.Marshal(t) // cannot fail for numbers and strings
	return string(text)
}

// run trains t as a job, with additional flags for gorun.
func (t transformer) run(ctx context.Context, b *bench, flags ...string) (outcome, error) {
	return b.job(ctx, append(flags, "-np", strconv.Itoa(t.Ranks)), t.argument())
}

// transformerRank returns the function that each rank runs to train a transformer. If the callback after is not
// nil, it is called after every step.
func transformerRank(after func(t transformer, s *worker.Session) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		var t transformer
		if len(args) != 1 || json.Unmarshal([]byte(args[0]), &t) != nil {
			return worker.BadInput(errors.New("want a transformer, as JSON"))
		}
		m, err := model.Of(nn.Net{Input: nn.Shape{t.Places}, Layer: t.layer(), Loss: nn.CrossEntropy{}, Seed: 1})
		if err != nil {
			return worker.BadInput(err)
		}
		state := t.state()
		state.Model = m
		return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Samples: t.Batch * t.Steps, Batch: t.Batch, Epochs: 1, Seed: 1}) {
				_, err := s.Train(step, t.sample)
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

// state returns the training state of t, without its model.
func (t transformer) state() *worker.State {
	return &worker.State{
		Optimizer: &optimizer.AdamW{}, Rate: worker.Constant(3e-4),
		Split: t.Split, Stages: t.Stages, Accumulate: t.Accumulate, Pipeline: t.Pipeline, Recompute: t.Recompute,
		ShardOptimizer: t.Sharding == "ShardOptimizer", ShardParameters: t.Sharding == "ShardParameters", ShareState: t.Sharding == "ShareState",
	}
}

// layer returns the GPT, with a row-sharded input embedding if t has one.
func (t transformer) layer() nn.Layer {
	if t.TableRows == 0 {
		return nn.GPT{Vocabulary: transformerWords, Width: t.Width, Heads: 8, Blocks: t.Blocks}
	}
	layers := nn.Sequential{nn.Embedding{Vocabulary: t.TableRows, Width: t.Width, Init: nn.Normal(0.02), Divided: true}, nn.Position{}}
	for range t.Blocks {
		layers = append(layers, nn.TransformerBlock{Heads: 8, Causal: true, Depth: t.Blocks})
	}
	return append(layers, nn.LayerNorm{}, nn.Linear{Out: transformerWords, Init: nn.Normal(0.02)})
}

// sample fills inputs with one training sample, an arithmetic sequence (see counted). If t has a row-sharded
// embedding table, sample adds random offsets to the input IDs, so that they cover the whole table.
func (t transformer) sample(sample int, inputs ...[]float32) error {
	err := counted(sample, inputs...)
	if t.TableRows > 0 {
		random := rand.NewPCG(uint64(sample), 1)
		for i := range inputs[0] {
			inputs[0][i] += float32(random.Uint64() % uint64(t.TableRows/transformerWords) * transformerWords)
		}
	}
	return err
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
