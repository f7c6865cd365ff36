// Command train is a small training program for the test scripts. It can inject faults.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	layered "github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
	G "gorgonia.org/gorgonia"
)

var (
	epochs = flag.Int("epochs", 10, "")
	hidden = flag.Int("hidden", 16, "")
	rate   = flag.Float64("rate", 0.01, "")
	fault  = flag.String("fault", "", "shape, panic, exit, kill, memory, stop, hang, slow, wait, nan, nan-once, nans, "+
		"flip, alone, late, test, wide, infinite, error, error-after, evaluate or export")
	always = flag.Bool("always", false, "inject the fault in every generation, not only in the first")
	gate   = flag.String("gate", "", "FIFO that a waiting rank reads")
	victim = flag.String("victim", "2", "RANK that has the fault")
	at     = flag.Int("at", 20, "step of the fault")
	scale  = flag.Bool("scale", false, "the batch grows with the number of ranks")
	shard  = flag.Bool("shard", false, "shard the optimizer state")
	each   = flag.Duration("each", 0, "time to sleep in each step")
	save   = flag.String("save", "", "")
	census = flag.String("census", "", "directory in which each rank records its goroutine count")
	diary  = flag.String("diary", "", "directory in which each process records its steps: seconds, generation, ranks, step")

	shardParameters = flag.Bool("shard-parameters", false, "shard the parameters (FSDP)")
	split           = flag.Int("split", 1, "tensor-parallel degree")
	stages          = flag.Int("stages", 1, "number of pipeline stages")
	tested          = flag.Int("tested", samples, "samples that the fault evaluate reads, slowly, after it has created the file --gate")
	stuck           = flag.String("stuck", "", "a process that finds this file removes it, and never calls worker.Run")
)

func main() { worker.Main(train) }

const inputs, samples = 4, 320

func row(sample int, rows ...[]float32) error {
	sum := 0.0
	for i := range rows[0] {
		v := math.Sin(float64(sample*(i+1)) * 0.37)
		rows[0][i] = float32(v)
		sum += v
	}
	rows[1][0] = float32(math.Tanh(sum))
	return nil
}

// count writes this process's goroutine count to a file in dir.
func count(dir string) error {
	return os.WriteFile(filepath.Join(dir, "goroutines-"+strconv.Itoa(os.Getpid())), []byte(strconv.Itoa(runtime.NumGoroutine())), 0o600)
}

// layers returns a network equivalent to the graph in train.
func layers(units int) nn.Net {
	return nn.Net{Input: nn.Shape{inputs}, Layer: nn.Sequential{nn.Linear{Out: units}, nn.ReLU{}, nn.Linear{Out: 1}}, Loss: nn.SquaredError{}, Seed: 1}
}

// evaluate runs a slow evaluation, and creates the file gate once it has started.
func evaluate(s *worker.Session) error {
	begun := sync.OnceValue(func() error { return os.WriteFile(*gate, nil, 0o600) })
	_, err := s.Evaluate(*tested, func(sample int, rows ...[]float32) error {
		time.Sleep(time.Millisecond)
		return errors.Join(begun(), row(sample, rows...))
	}, func(_ int, output []float32) float64 { return float64(output[0]) })
	return err
}

func train(ctx context.Context) error {
	odd := os.Getenv("RANK") == *victim
	if odd && *fault == "late" { // simulates loading data until the job ends
		<-ctx.Done()
	}
	if *stuck != "" && os.Remove(*stuck) == nil {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	units := *hidden
	if odd && *fault == "shape" {
		units++
	}
	model, err := graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		x := graph.Input(g, "x", rows, inputs)
		y := graph.Input(g, "y", rows, 1)
		w1 := graph.Param(g, "w1", graph.HeNormal(1, "w1"), inputs, units)
		b1 := graph.Param(g, "b1", graph.Zeros(), units)
		w2 := graph.Param(g, "w2", graph.HeNormal(1, "w2"), units, 1)
		b2 := graph.Param(g, "b2", graph.Zeros(), 1)
		out := G.Must(graph.Linear(G.Must(graph.ReLU(G.Must(graph.Linear(x, w1, b1)))), w2, b2))
		loss := G.Must(graph.SquaredError(out, y))
		return graph.Net{Inputs: G.Nodes{x, y}, Params: G.Nodes{w1, b1, w2, b2}, Losses: loss, Outputs: out}, nil
	})
	if err != nil {
		return err
	}
	state := &worker.State{Model: model, Optimizer: &optimizer.Adam{}, ShardOptimizer: *shard, ShardParameters: *shardParameters, Rate: worker.Constant(*rate)}
	if *split > 1 || *stages > 1 { // a graph can't be split
		state.Split, state.Stages = *split, *stages
		if state.Model, err = layered.Of(layers(units)); err != nil {
			return err
		}
	}
	var steps *os.File
	if *diary != "" {
		host, err := os.Hostname()
		if err != nil {
			return err
		}
		if steps, err = os.Create(filepath.Join(*diary, host+"-"+strconv.Itoa(os.Getpid()))); err != nil {
			return err
		}
		defer steps.Close()
	}
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		sampler := worker.Sampler{Samples: samples, Batch: 16, Epochs: *epochs, Seed: 1}
		if *scale {
			sampler.ScaleBatch, sampler.Batch = true, 4
		}
		for step := range s.Steps(sampler) {
			if odd && step.Number == *at && (*always || s.Generation() == 1) {
				switch *fault {
				case "panic":
					panic("the flux capacitor is empty")
				case "error":
					return errors.New("the flux capacitor is empty")
				case "exit":
					os.Exit(3)
				case "wait":
					if _, err := os.ReadFile(*gate); err != nil {
						return err
					}
				case "stop":
					// The signal may go to another thread, and this one keeps running until that thread is scheduled.
					continued := make(chan os.Signal, 1)
					signal.Notify(continued, syscall.SIGCONT)
					if err := syscall.Kill(os.Getpid(), syscall.SIGSTOP); err != nil {
						return err
					}
					<-continued
				case "flip":
					model.Params()[0].Data.Bytes[2] ^= 0x40
				case "memory":
					for held := [][]byte{}; ; {
						some := make([]byte, 1<<20)
						for i := range some {
							some[i] = 1
						}
						held = append(held, some)
					}
				case "hang":
					select {}
				case "kill":
					if err := syscall.Kill(os.Getpid(), syscall.SIGKILL); err != nil {
						return err
					}
				}
			}
			if *fault == "evaluate" && step.Number == *at {
				if err := evaluate(s); err != nil {
					return err
				}
			}
			read := row
			bad := *fault == "nan" && step.Number == *at || *fault == "nan-once" && step.Number == *at && s.Generation() == 1 || *fault == "nans" && step.Number >= *at
			if odd && bad {
				read = func(sample int, rows ...[]float32) error {
					rows[0][0], rows[1][0] = float32(math.NaN()), 0
					return nil
				}
			}
			if *fault == "wide" {
				read = func(sample int, rows ...[]float32) error {
					rows[1][3] = 1
					return row(sample, rows...)
				}
			}
			if odd && *fault == "slow" {
				read = func(sample int, rows ...[]float32) error {
					time.Sleep(5 * time.Millisecond)
					return row(sample, rows...)
				}
			}
			if *census != "" && step.Number%10 == 0 {
				if err := count(*census); err != nil {
					return err
				}
			}
			if *each > 0 {
				time.Sleep(*each)
			}
			if _, err := s.Train(step, read); err != nil {
				return err
			}
			if *fault == "infinite" { // infinite from step --at on, if the rate is 0
				s.Report("inverse", 1/(*rate+float64(max(*at-step.Number, 0))))
			}
			if steps != nil && !step.Again {
				if _, err := fmt.Fprintf(steps, "%.6f %d %d %d\n", float64(time.Now().UnixMicro())/1e6, s.Generation(), s.Size(), step.Number); err != nil {
					return err
				}
			}
		}
		if odd && *fault == "error-after" {
			return errors.New("the flux capacitor is empty")
		}
		if *fault == "export" { // fails, because these are not the trained layers
			if err := export.FromSession(s, *save+".bundle", export.Trained{Net: layers(units + 1)}); err != nil {
				return err
			}
		}
		if odd && *fault == "alone" { // a collective that only this rank calls
			if _, err := s.Mean(1, 1); err != nil {
				return err
			}
		}
		if *fault == "test" {
			s.Log("testing")
			if odd {
				if _, err := os.ReadFile(*gate); err != nil {
					return err
				}
			}
			if _, err := s.Mean(1, 1); err != nil {
				return err
			}
			s.Log("tested")
		}
		s.Summary("%d steps done", s.StepsDone())
		if *save == "" {
			return nil
		}
		return s.Save(*save)
	})
}
