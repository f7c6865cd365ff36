// Command onnx compares the inference time of gorun's engine and ONNX Runtime. They run alternately, on one thread
// each by default. The models are the files given as arguments, or else a ResNet-18 for 224 × 224 images and a
// BERT-base-sized encoder for 128 tokens. run.sh downloads ONNX Runtime and builds this command with it.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/engine/onnxruntime"
	"github.com/gorun-ml/gorun/serving/onnx"
)

var (
	library = flag.String("library", "", "ONNX Runtime library `FILE`")
	rounds  = flag.Int("rounds", 10, "number of turns per engine and batch; the fastest run is reported")
	batches = flag.String("batches", "1,8", "comma-separated batch `SIZES`")
	threads = flag.Int("threads", 1, "number of threads for each engine")
	lines   = flag.Bool("json", false, "print one line of JSON per measurement")
)

// A result compares gorun with ONNX Runtime on one model and batch size: their inference times, and how much their
// outputs differ.
type result struct {
	Model string  `json:"model"`
	Rows  int     `json:"rows"`
	Gorun float64 `json:"gorun_ms"`
	Other float64 `json:"onnxruntime_ms"`
	Ratio float64 `json:"ratio"`      // gorun's time divided by ONNX Runtime's
	Off   float64 `json:"difference"` // largest output difference, relative to the largest output
}

func main() {
	flag.Parse()
	if err := measure(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "onnx:", err)
		os.Exit(1)
	}
}

func measure(files []string) error {
	if !onnxruntime.Supported {
		return errors.New("built without ONNX Runtime; build it with benchmarks/onnx/run.sh")
	}
	sizes, err := numbers(*batches)
	if err != nil {
		return err
	}
	parallel.SetThreads(*threads)
	runtime, err := onnxruntime.Open(*library, *threads)
	if err != nil {
		return err
	}
	if !*lines {
		fmt.Println("model,rows,threads,gorun_ms,onnxruntime_ms,ratio,difference")
	}
	for _, m := range models(files) {
		file, err := m.file()
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		ours, err := engine.Open(file)
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		theirs, err := runtime.Load(file)
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		for _, rows := range sizes {
			if first := theirs.Inputs()[0]; !first.Batched() && first.Shape[0] != rows {
				continue // ONNX Runtime accepts only the model's fixed batch size
			}
			r, err := compare(ours, theirs, inputs(ours.Inputs(), rows))
			if err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
			r.Model, r.Rows = m.name, rows
			if *lines {
				err = json.NewEncoder(os.Stdout).Encode(r)
			} else {
				_, err = fmt.Printf("%s,%d,%d,%.1f,%.1f,%.2f,%.0e\n", r.Model, r.Rows, *threads, r.Gorun, r.Other, r.Ratio, r.Off)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// minTurn is the least time for which an engine repeats a batch before the other engine runs. ONNX Runtime's threads
// keep spinning after a run, and slow down the first runs of the next turn.
const minTurn = 300 * time.Millisecond

// compare runs a batch on both engines alternately.
func compare(ours, theirs serving.Engine, in []serving.Tensor) (result, error) {
	fastest := [2]time.Duration{time.Hour, time.Hour}
	var answers [2][]serving.Tensor
	for range *rounds {
		for i, e := range []serving.Engine{ours, theirs} {
			for turn := time.Now(); time.Since(turn) < minTurn; {
				begin := time.Now()
				out, err := e.Run(in)
				if err != nil {
					return result{}, err
				}
				fastest[i] = min(fastest[i], time.Since(begin))
				answers[i] = out
			}
		}
	}
	r := result{Gorun: fastest[0].Seconds() * 1e3, Other: fastest[1].Seconds() * 1e3}
	r.Ratio = r.Gorun / r.Other
	var err error
	r.Off, err = difference(answers[0], answers[1])
	return r, err
}

// models returns the models in files, or the two built-in models if there are no files.
func models(files []string) (list []subject) {
	for _, path := range files {
		name := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
		list = append(list, subject{name, func() ([]byte, error) { return onnx.ReadWhole(path) }})
	}
	if len(files) == 0 {
		list = slices.Clone(made)
	}
	return list
}
