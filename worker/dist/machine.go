package dist

import (
	"math/rand/v2"

	"github.com/gorun-ml/gorun/worker/graph"
	G "gorgonia.org/gorgonia"
)

// Machine replaces G.NewTapeMachine, and takes the same arguments. It compiles g to gorun's kernels, which use
// --threads and --device, and all-reduces gradients during the backward pass. Use it from the job's goroutine.
//
// The tensors that Value returns for computed nodes are overwritten by the first RunAll after a solver's Step. A graph
// that has float64 nodes or can't be compiled runs on the tape machine, and the job logs the cause.
func (j *Job) Machine(g *G.ExprGraph, options ...G.VMOpt) *graph.Machine {
	return j.newMachine(g, graph.MachineConfig{}, options)
}

// Float32Machine is like Machine, but computes float64 nodes in float32. Their values and gradients, the weights and
// the solver's state remain float64, so the rest of the program and its checkpoints stay as they are.
func (j *Job) Float32Machine(g *G.ExprGraph, options ...G.VMOpt) *graph.Machine {
	return j.newMachine(g, graph.MachineConfig{Float32: true}, options)
}

func (j *Job) newMachine(g *G.ExprGraph, config graph.MachineConfig, options []G.VMOpt) (m *graph.Machine) {
	gpu := j.openGPU()
	config.Rand, config.Notify = rand.New(&j.state.noise), j.notify
	if gpu != nil {
		config.Device, config.Notify = &j.state.resident, j.fallBackToCPU
	}
	config.Ready = func(learnable *G.Node) { j.gradientReady(m, learnable) }
	m = graph.NewMachine(g, config, options...)
	if m.Device() == &j.state.resident {
		j.notify("the graph runs on " + gpu.String())
	}
	return m
}

// notify logs a note about a machine, at once if this process has joined the job.
func (j *Job) notify(line string) {
	j.note("note: %s", line)
	if j.joined && !j.closed {
		j.link.read(j.printNotes)
	}
}

// gradientReady is called during the backward pass of m, when the gradient of a learnable is complete.
func (j *Job) gradientReady(m *graph.Machine, learnable *G.Node) {
	v := j.state.find(vector(learnable.Value()))
	if v == nil || j.validating {
		j.gpu.unattributed = true
		return
	}
	j.state.gradientsReady++
	v.machine, v.readyAt = m, j.state.gradientsReady
	grad, _ := learnable.Grad()
	j.overlap.offer(v, vector(grad))
}

// recycleMachines lets the machines that have computed the gradients of params reuse their memory.
func recycleMachines(params []parameter) {
	for _, p := range params {
		if p.machine != nil {
			p.machine.Recycle()
			p.machine = nil
		}
	}
}
