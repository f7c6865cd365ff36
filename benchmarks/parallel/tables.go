package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime"
	"strconv"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// The batch size and the embedding lookups per sample are those of examples/spam. About 9,000 of a batch's IDs are
// distinct.
const tableBatch, tableLooks = 64, 256

// measureTables times a step on 2 ranks with a sparse embedding table, and with row-sharded tables of the same and
// of twice the size.
func measureTables(ctx context.Context, b *bench) ([][]string, error) {
	rows, steps := 1<<20, 600
	if b.quick {
		rows, steps = 1<<14, 8
	}
	table := [][]string{row("table", "rows", "step ms", "heap of a rank, MB")}
	for _, c := range []struct {
		kind string
		rows int
	}{{"Sparse", rows}, {"Divided", rows}, {"Divided", 2 * rows}} {
		o, err := b.job(ctx, []string{"-np", "2"}, c.kind, strconv.Itoa(c.rows), strconv.Itoa(steps))
		if err != nil {
			return nil, err
		}
		ms, err := o.stepMS()
		if err != nil {
			return nil, err
		}
		heap := regexp.MustCompile(`heap of (\d+) MB`).FindSubmatch(o.output)
		if heap == nil {
			return nil, fmt.Errorf("the job did not report its heap size: %s", o.output)
		}
		table = append(table, row(c.kind, c.rows, ms, string(heap[1])))
	}
	return table, nil
}

// hashedWords generates samples in which 55 % of the IDs are uniform over the table's rows. The rest come from 100
// common IDs.
type hashedWords struct{ samples, rows int }

func (h hashedWords) Len() int { return h.samples }

func (h hashedWords) Row(sample int, inputs ...[]float32) error {
	r := rand.New(rand.NewPCG(uint64(sample), 0))
	for i := range inputs[0] {
		number := r.IntN(h.rows)
		if i >= tableLooks*55/100 {
			number = number % 100 * (h.rows / 100)
		}
		inputs[0][i] = float32(number)
	}
	inputs[1][0] = float32(sample % 2)
	return nil
}

// tablesRank trains with an embedding table. Its arguments are the kind of table, the number of rows and the number
// of steps.
func tablesRank(ctx context.Context, args []string) error {
	var rows, steps int
	if len(args) != 3 {
		return worker.BadInput(fmt.Errorf("got %q: want Sparse or Divided, rows and steps", args))
	}
	if _, err := fmt.Sscan(args[1]+" "+args[2], &rows, &steps); err != nil {
		return worker.BadInput(err)
	}
	m, err := model.Of(nn.Net{Input: nn.Shape{tableLooks}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Embedding{Vocabulary: rows, Width: 16, Init: nn.Normal(0.01), Sparse: true, Divided: args[0] == "Divided"},
		nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(op.Sum{Axes: op.DimsOf(1)}, x) }),
		nn.Linear{Out: 32},
		nn.ReLU{},
		nn.Linear{Out: 2},
	}})
	if err != nil {
		return worker.BadInput(err)
	}
	state := &worker.State{Model: m, Optimizer: &optimizer.Adam{}, Rate: func(int, int) float64 { return 1e-4 }}
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Data: hashedWords{steps * tableBatch, rows}, Batch: tableBatch, Epochs: 1}) {
			if _, err := s.Train(step); err != nil {
				return err
			}
			if step.Number == 0 {
				var stats runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&stats)
				s.Summary("a heap of %d MB", stats.HeapAlloc/1e6)
			}
		}
		return s.Err()
	})
}
