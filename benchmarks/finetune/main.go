// Command finetune measures fine-tuning by gorun beside torch, transformers and PEFT. The two take
// turns, with one thread a rank, the same weights, the same samples in the same order, and AdamW.
//
//	go run ./benchmarks/finetune -python PYTHON                     # GPT-2: time, memory, two ranks, a kill
//	go run ./benchmarks/finetune -python PYTHON -data reviews.tsv   # DistilBERT: accuracy
//
// It prints a line of JSON for each run. Memory is measured on Linux only.
// examples/sentiment/reviews.sh writes the sentences.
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

// afterKill is how many steps a job goes on for after a rank is killed.
const afterKill = 3

// bench is what is measured.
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
	flag.StringVar(&b.gorun, "gorun", "bin/gorun", "the launcher")
	flag.StringVar(&b.python, "python", "", "a Python with torch, transformers and peft; without, only gorun is measured")
	flag.StringVar(&b.data, "data", "", "`table` with the columns sentence and label; with it a classifier is trained")
	flag.StringVar(&b.model, "model", "", "a folder or a name on the hub (default gpt2; with -data, distilbert)")
	flag.StringVar(&b.loras, "lora", "", "`ranks` of adapters on c_attn, where 0 is all weights (default 8,0; with -data, 0)")
	flag.IntVar(&b.length, "length", 0, "tokens of a sample (default 256; with -data, 32)")
	flag.IntVar(&b.batch, "batch", 0, "samples a rank and step (default 1; with -data, 16)")
	flag.IntVar(&b.steps, "steps", 0, "of a run, with two to warm up (default 7; with -data, 50)")
	flag.IntVar(&b.ranks, "ranks", 0, "of a further run, in which one is killed; 1 for no such run (default 2; with -data, 1)")
	flag.IntVar(&b.test, "test", 1000, "sentences to test with")
	flag.IntVar(&b.rounds, "rounds", 1, "times that all runs are made")
	flag.BoolVar(&b.dropout, "dropout", false, "keep the model's dropout; the two sides' losses then differ")
	picture := flag.String("plot", "", "SVG `file` to draw the steps into")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	results, err := b.withDefaults().run(ctx, os.Stdout, os.Stderr)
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

// prepare makes what all runs have in common.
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
	if n := (b.steps + afterKill) * b.batch * b.ranks; b.data == "" {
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

// runs lists the runs in their order, as results that lack their figures.
func (b bench) runs() (all []result, err error) {
	for range b.rounds {
		for word := range strings.SplitSeq(b.loras, ",") {
			r := result{Model: filepath.Base(b.model), Length: b.length, Batch: b.batch, Dropout: b.dropout}
			if r.LoRA, err = strconv.Atoi(word); err != nil || r.LoRA < 0 {
				return nil, fmt.Errorf("-lora %s: want ranks with commas between them, such as 8,0", b.loras)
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
	debug.FreeOSMemory() // of the model that was saved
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
