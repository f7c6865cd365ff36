// Command finetune compares fine-tuning in gorun with PyTorch, Transformers and PEFT. The two sides run
// alternately, with one thread per rank, the same weights, the same samples in the same order, and AdamW.
//
//	go run ./benchmarks/finetune -python PYTHON                     # GPT-2: time, memory, two ranks, a kill
//	go run ./benchmarks/finetune -python PYTHON -data reviews.tsv   # DistilBERT: accuracy
//	go run ./benchmarks/finetune -rows 12,20,28,36                  # the cost of padding, in gorun alone
//
// It prints one line of JSON per run. Memory is measured only on Linux. examples/sentiment/reviews.sh creates
// reviews.tsv.
package main

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

//go:embed peer.py
var peer []byte

// afterKill is the number of steps that a job runs after a rank is killed.
const afterKill = 3

// bench holds the benchmark's settings.
type bench struct {
	gorun, python, model, data, loras string
	length, batch, steps, test        int
	ranks, rounds                     int
	dropout                           bool
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == "rank" {
		path := os.Args[2]
		os.Args = os.Args[:1]
		worker.Main(func(ctx context.Context) error { return rank(ctx, path) })
		return
	}
	var b bench
	flag.StringVar(&b.gorun, "gorun", "bin/gorun", "path of the gorun launcher")
	flag.StringVar(&b.python, "python", "", "Python interpreter with torch, transformers and peft; if empty, only gorun is measured")
	flag.StringVar(&b.data, "data", "", "train a classifier on this `table`, which has the columns sentence and label")
	flag.StringVar(&b.model, "model", "", "model directory or Hugging Face Hub name (default gpt2; with -data, distilbert)")
	flag.StringVar(&b.loras, "lora", "", "LoRA `ranks` for c_attn, or with -rows for all linear layers; 0 trains all weights (default 8,0; with -data, 0)")
	flag.IntVar(&b.length, "length", 0, "sequence length in tokens (default 256; with -data, 32)")
	flag.IntVar(&b.batch, "batch", 0, "batch size per rank (default 1; with -data, 16)")
	flag.IntVar(&b.steps, "steps", 0, "steps per run, including two warm-up steps (default 7; with -data, 50)")
	flag.IntVar(&b.ranks, "ranks", 0, "number of ranks for an extra run in which one rank is killed; 1 skips that run (default 2; with -data, 1)")
	flag.IntVar(&b.test, "test", 1000, "number of test sentences")
	flag.IntVar(&b.rounds, "rounds", 1, "number of times to repeat all runs")
	flag.BoolVar(&b.dropout, "dropout", false, "keep the model's dropout; the two sides' losses then differ")
	rows := flag.String("rows", "", "only measure the cost of padding, on one batch of rows with these comma-separated `lengths`")
	picture := flag.String("plot", "", "SVG `file` for a plot of the steps")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var results []result
	var err error
	switch {
	case *rows == "":
		results, err = b.withDefaults().run(ctx, os.Stdout, os.Stderr)
	case b.python != "" || b.data != "" || b.batch != 0 || b.ranks != 0 || *picture != "":
		err = errors.New("-rows can't be combined with -python, -data, -batch, -ranks or -plot")
	default:
		err = b.withDefaults().padding(ctx, *rows, os.Stdout)
	}
	if err == nil && *picture != "" {
		var svg strings.Builder
		if err = draw(&svg, results); err == nil {
			err = os.WriteFile(*picture, []byte(svg.String()), 0o666)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "finetune:", err)
		os.Exit(1)
	}
}

func (b bench) withDefaults() bench {
	d := bench{model: "openai-community/gpt2", loras: "8,0", length: 256, batch: 1, steps: 7, ranks: 2}
	if b.data != "" {
		d = bench{model: "distilbert/distilbert-base-uncased", loras: "0", length: 32, batch: 16, steps: 50, ranks: 1}
	}
	b.model, b.loras, b.length = cmp.Or(b.model, d.model), cmp.Or(b.loras, d.loras), cmp.Or(b.length, d.length)
	b.batch, b.steps, b.ranks = cmp.Or(b.batch, d.batch), cmp.Or(b.steps, d.steps), cmp.Or(b.ranks, d.ranks)
	return b
}

// prepare returns the description of the training run that all measurements share, and writes the initial model and
// the PyTorch script to dir.
func (b bench) prepare(ctx context.Context, dir string) (t task, err error) {
	if min(b.length, b.batch, b.ranks, b.test, b.rounds) < 1 || b.steps <= warm {
		return t, fmt.Errorf("-steps must be above %d, and -length, -batch, -ranks, -test and -rounds above 0", warm)
	}
	file, err := pretrained.OpenContext(ctx, b.model)
	if err != nil {
		return t, err
	}
	defer file.Close()
	file.Length = b.length
	t = task{Model: filepath.Join(dir, "start"), Rate: 1e-4}
	n := (b.steps + afterKill) * b.batch * b.ranks
	if b.data == "" {
		t.Train = randomText(n, b.length, max(1, file.Family().Vocabulary))
	} else {
		all, err := sentences(file, b.data, b.test+n)
		if err != nil {
			return t, err
		}
		t.Test, t.Train, t.Classes = all[:b.test], all[b.test:], file.Classes
	}
	return t, errors.Join(saveStart(file, t.Model, b.dropout), os.WriteFile(filepath.Join(dir, "peer.py"), peer, 0o600))
}

// runs lists the benchmark runs to perform, in order. Each is a result with its settings filled in, but no
// measurements yet.
func (b bench) runs() (all []result, err error) {
	for range b.rounds {
		for word := range strings.SplitSeq(b.loras, ",") {
			r := result{Model: filepath.Base(b.model), Length: b.length, Batch: b.batch, Dropout: b.dropout}
			if r.LoRA, err = strconv.Atoi(word); err != nil || r.LoRA < 0 {
				return nil, fmt.Errorf("-lora %s: want comma-separated ranks, such as 8,0", b.loras)
			}
			r.Trainer, r.Ranks = "torch", 1
			if b.python != "" {
				all = append(all, r)
			}
			r.Trainer = "gorun"
			all = append(all, r)
			if r.Ranks = b.ranks; r.Ranks > 1 {
				all = append(all, r)
			}
		}
	}
	return all, nil
}

func (b bench) run(ctx context.Context, out, progress io.Writer) ([]result, error) {
	results, err1 := b.runs()
	self, err2 := os.Executable()
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "finetune-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	t, err := b.prepare(ctx, dir)
	if err != nil {
		return nil, err
	}
	debug.FreeOSMemory() // release the model that prepare loaded
	for i, r := range results {
		fmt.Fprintf(progress, "run %d of %d: %s, LoRA %d, %d × %d samples\n", i+1, len(results), r.Trainer, r.LoRA, r.Ranks, r.Batch)
		command := []string{b.gorun, "-np", strconv.Itoa(r.Ranks), "-x", "GOMAXPROCS=1", self, "rank"}
		if r.Trainer == "torch" {
			command = []string{b.python, filepath.Join(dir, "peer.py")}
		}
		t.LoRA, t.Batch, t.Steps = r.LoRA, r.Batch*r.Ranks, b.steps
		killAfter := 0
		if r.Ranks > 1 {
			killAfter, t.Steps = b.steps, b.steps+afterKill
		}
		seen, err := runTrial(ctx, dir, command, t, killAfter)
		if err != nil {
			return nil, err
		}
		results[i] = r.measured(seen)
		if err := json.NewEncoder(out).Encode(results[i]); err != nil {
			return nil, err
		}
	}
	return results, nil
}
