package main

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// A record is one line of the log that a training run writes: the times and loss of one step on one rank, or the
// final accuracy.
type record struct {
	PID        int      `json:"pid"`
	Rank       int      `json:"rank"`
	Size       int      `json:"size"`
	Generation uint64   `json:"generation"`
	Step       int      `json:"step"`  // starts at 1; 0 in an accuracy record
	Began      float64  `json:"began"` // Unix seconds
	Ended      float64  `json:"ended"`
	Loss       float64  `json:"loss"`
	Accuracy   *float64 `json:"accuracy,omitempty"`
}

func now() float64 { return float64(time.Now().UnixMicro()) / 1e6 }

// batches is a data set in which each epoch is one step's batch. Shuffling within an epoch therefore cannot change
// which samples a step uses.
type batches struct{ task }

func (b batches) Len() int { return b.Batch }

func (b batches) Row(i int, inputs ...[]float32) error { return b.RowIn(0, i, inputs...) }

func (b batches) RowIn(step, i int, inputs ...[]float32) error {
	return b.Train[step*b.Batch+i].fill(inputs)
}

func (s sample) fill(inputs [][]float32) error {
	copy(inputs[0], s.Tokens)
	copy(inputs[1], s.Targets)
	return nil
}

// rank runs one rank of a fine-tuning job. It reads the job's description (a task) from the JSON file at path.
func rank(ctx context.Context, path string) error {
	var t task
	if err := readJSON(path, &t); err != nil {
		return err
	}
	file, err := pretrained.OpenContext(ctx, t.Model)
	if err != nil {
		return err
	}
	file.Length, file.Classes = len(t.Train[0].Tokens), t.Classes
	var adapters []nn.LoRA
	if t.LoRA > 0 {
		adapters = []nn.LoRA{{Rank: t.LoRA, Of: "c_attn"}}
	}
	m, err := model.Of(file.Net(adapters...))
	if err != nil {
		return err
	}
	log, err := os.OpenFile(t.Log, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer log.Close()
	state := &worker.State{Model: m, Optimizer: &optimizer.AdamW{}, Rate: func(step, _ int) float64 { return t.Rate * (1 - float64(step)/float64(t.Steps)) }}
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error { return t.train(s, json.NewEncoder(log)) })
}

func (t task) train(s *worker.Session, log *json.Encoder) error {
	began := now()
	for step := range s.Steps(worker.Sampler{Data: batches{t}, Batch: t.Batch, Epochs: t.Steps, Seed: 1}) {
		loss, err := s.Train(step)
		if err != nil {
			return err
		}
		r := record{PID: os.Getpid(), Rank: s.Rank(), Size: s.Size(), Generation: s.Generation(), Step: step.Number + 1, Began: began, Ended: now(), Loss: loss}
		began = r.Ended
		if !step.Again {
			if err := log.Encode(r); err != nil {
				return err
			}
		}
	}
	if len(t.Test) == 0 {
		return s.Err()
	}
	read := func(i int, inputs ...[]float32) error { return t.Test[i].fill(inputs) }
	accuracy, err := s.Evaluate(len(t.Test), read, func(i int, logits []float32) float64 {
		if logits[int(t.Test[i].Targets[0])] == slices.Max(logits) {
			return 1
		}
		return 0
	})
	if err != nil {
		return err
	}
	return log.Encode(record{PID: os.Getpid(), Accuracy: &accuracy})
}
