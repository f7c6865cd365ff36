// Command step times complete training steps of four models. Run it alone or under gorun -np N:
//
//	bin/step -model lenet
//	bin/gorun -np 2 bin/step -model resnet18 -batch 64
//
// torch_step.py does the same in PyTorch, with the same weights and samples. run.sh alternates between the two.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/worker"
)

var (
	o       options
	initial = flag.String("save-initial", "", "write the initial weights to this safetensors `file` and exit")
	curve   = flag.String("losses", "", "`file` for the loss of each step")
	asJSON  = flag.Bool("json", false, "print one line of JSON instead of text")
)

func main() {
	flag.StringVar(&o.model, "model", "mlp", "`name`: mlp, lenet, resnet18 or transformer")
	flag.IntVar(&o.batch, "batch", 64, "global batch size, across all ranks")
	flag.IntVar(&o.steps, "steps", 50, "number of steps")
	flag.IntVar(&o.pool, "pool", 8, "number of distinct batches, which are then repeated")
	flag.Float64Var(&o.rate, "rate", 0.01, "learning rate")
	flag.StringVar(&o.wire, "wire", "float32", "`type` that gradients are sent in: float32, float16, bfloat16 or block8")
	flag.BoolVar(&o.shard, "shard", false, "shard the optimizer state across the ranks")
	flag.BoolVar(&o.tf32, "tf32", false, "allow TF32 (11 significant bits) multiplication on a GPU")
	flag.BoolVar(&o.half, "bfloat16", false, "allow bfloat16 (8 significant bits) multiplication on a GPU, or on a CPU where it is faster")
	worker.Main(run)
}

func run(ctx context.Context) error {
	state, data, err := o.prepare()
	if err != nil {
		return worker.BadInput(err)
	}
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		if *initial != "" {
			return s.Save(*initial)
		}
		r, losses, err := o.measure(s, data)
		if err != nil || s.Rank() > 0 {
			return err
		}
		if r.Guards, err = guards(state.Model); err != nil {
			return err
		}
		if *curve != "" {
			if err := writeLosses(*curve, losses); err != nil {
				return err
			}
		}
		s.Log("%s", r.line(*asJSON))
		return nil
	})
}

func writeLosses(path string, losses []float64) error {
	var text []byte
	for _, l := range losses {
		text = fmt.Appendf(text, "%.6f\n", l)
	}
	return os.WriteFile(path, text, 0o644)
}
