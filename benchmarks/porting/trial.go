package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"runtime/pprof"
	"time"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/dist"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/optimizer"
	G "gorgonia.org/gorgonia"
)

const (
	learningRate = 1e-5 // low, so that the gradients don't vanish during a measurement
	epochs       = 1000 // the meter ends the loop earlier
)

// trial is one measurement, in this process.
type trial struct {
	model    model
	variant  variant
	duration time.Duration
	steps    int // replaces duration unless it is 0
	serial   bool
	profile  string
}

// measure calls loop, which must train until the meter is done, and prints the result.
func (t trial) measure(w io.Writer, loop func(*meter) error) error {
	m := meter{warmUp: 3, minSteps: 3, minTime: t.duration}
	if t.steps > 0 {
		m = meter{warmUp: overlapWarmUp, minSteps: t.steps}
	}
	if t.profile != "" {
		file, err := os.Create(t.profile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	if err := loop(&m); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(m.result)
}

// runLoop measures a program that has its own machine, solver and loop.
func (t trial) runLoop(w io.Writer) error {
	g, data := G.NewGraph(), newSamples(t.model)
	net := t.model.build(g, t.variant.dtype, data.batch)
	if _, err := G.Grad(net.Losses, net.Params...); err != nil {
		return err
	}
	var job *dist.Job
	solver, batches := G.Solver(G.NewAdamSolver(G.WithLearnRate(learningRate))), countBatches
	if t.variant.port != unchanged {
		job = dist.Init()
		defer job.Close()
		solver, batches = job.Solver(solver, net.Params), job.Batches(data.Len(), data.batch, epochs)
	}
	vm := t.newMachine(job, g, G.BindDualValues(net.Params...))
	defer vm.Close()
	x, y, params := net.Inputs[0], net.Inputs[1], G.NodesToValueGrads(net.Params)
	inputs, targets := batchesFor(x, data.inputs), batchesFor(y, data.targets)
	return t.measure(w, func(m *meter) error {
		for i := range batches {
			if t.serial && job != nil {
				job.Mean("barrier", 0, 1) // dist stops overlapping if a collective call precedes RunAll
			}
			if err := errors.Join(G.Let(x, inputs[i%distinctBatches]), G.Let(y, targets[i%distinctBatches])); err != nil {
				return err
			}
			began := time.Now()
			if err := vm.RunAll(); err != nil {
				return err
			}
			m.runAll += time.Since(began)
			if err := solver.Step(params); err != nil {
				return err
			}
			vm.Reset()
			if m.done() {
				break
			}
		}
		return nil
	})
}

// countBatches is the unchanged program's loop.
func countBatches(yield func(int, dist.Batch) bool) {
	for i := range epochs * batchesPerEpoch {
		if !yield(i, dist.Batch{}) {
			return
		}
	}
}

func (t trial) newMachine(job *dist.Job, g *G.ExprGraph, option G.VMOpt) G.VM {
	switch t.variant.port {
	case machine:
		return job.Machine(g, option)
	case float32Machine:
		return job.Float32Machine(g, option)
	}
	return G.NewTapeMachine(g, option)
}

// runSession measures the program after a rewrite for gorun's loop and optimizer.
func (t trial) runSession(ctx context.Context, w io.Writer) error {
	compiled, err := graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		return t.model.build(g, t.variant.dtype, rows), nil
	})
	if err != nil {
		return err
	}
	state := &worker.State{Model: compiled, Optimizer: &optimizer.Adam{}, Rate: worker.Constant(learningRate)}
	sampler := worker.Sampler{Data: newSamples(t.model), Batch: t.model.batch, Epochs: epochs, Seed: 1}
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		return t.measure(w, func(m *meter) error {
			for step := range s.Steps(sampler) {
				if _, err := s.Train(step); err != nil {
					return err
				}
				if m.done() {
					break
				}
			}
			return s.Err()
		})
	})
}
