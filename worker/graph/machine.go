package graph

import (
	"errors"
	"fmt"
	"log"
	"math/rand/v2"

	"github.com/gorun-ml/gorun/worker/internal/blas"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// A Machine is a replacement for gorgonia's tape machine that compiles an existing graph to gorun's kernels. It
// implements G.VM. Training programs get one from dist.Job.Machine.
//
// G.Let, G.Read, Node.Value, Node.Grad and the modes of Dropout and BatchNorm work as on the tape machine. Two kinds of
// values need a G.Read: large feature maps between the layers of a convolutional network, and the gradients of computed
// nodes. A graph that can't be compiled runs on the tape machine, with a notice of the cause.
type Machine struct {
	config MachineConfig
	tape   G.VM
	graph  *tapeGraph // nil if the tape machine runs it

	passes  map[string]*machinePass // by tapeGraph.modes
	current *machinePass
	ran     bool // since Reset
}

// MachineConfig holds the settings that a Machine has in addition to the tape machine's options.
type MachineConfig struct {
	// Float32 allows float64 nodes to be computed in float32. Their values and gradients keep their type. Without it, a
	// graph with such nodes runs on the tape machine.
	Float32 bool
	// Device runs the graph. The default is the CPU.
	Device program.Device
	// Rand generates the dropout masks and the values of random nodes. The default has a random seed.
	Rand *rand.Rand
	// Notify receives a line that explains why the graph runs more slowly than requested. The default logs it.
	Notify func(line string)
	// Ready, if set, is called during the backward pass as soon as the Grad of a learnable is complete.
	Ready func(learnable *G.Node)
}

// NewMachine compiles g. The options are those of G.NewTapeMachine.
func NewMachine(g *G.ExprGraph, config MachineConfig, options ...G.VMOpt) *Machine {
	blas.Install()
	if config.Device == nil {
		config.Device = program.CPU{}
	}
	if config.Rand == nil {
		config.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	if config.Notify == nil {
		config.Notify = func(line string) { log.Print(line) }
	}
	m := &Machine{config: config, tape: G.NewTapeMachine(g, options...), passes: make(map[string]*machinePass)}
	tape, err := inside.OpenTape(m.tape)
	if err == nil {
		m.graph, err = newTapeGraph(tape, config.Float32)
	}
	if err == nil {
		err = m.selectPass()
	}
	if err != nil && !errors.Is(err, errLoad) { // RunAll returns the device's error
		m.useTape(err)
	}
	return m
}

// selectPass sets the current pass for the modes that the graph's operators are in, and compiles it if necessary.
func (m *Machine) selectPass() error {
	modes := m.graph.modes()
	if m.current = m.passes[string(modes)]; m.current != nil {
		return nil
	}
	return withGorgonia(func() error {
		p, err := compilePass(m.graph)
		if err != nil {
			return err
		}
		if err := p.load(m.config); err != nil {
			return err
		}
		m.current, m.passes[string(modes)] = p, p
		return nil
	})
}

// useTape leaves all later runs to the tape machine.
func (m *Machine) useTape(cause error) {
	m.config.Notify(fmt.Sprintf("the graph runs on gorgonia's slower tape machine: %v", errors.Join(cause, m.unload())))
	m.graph = nil
}

// unload frees the compiled passes.
func (m *Machine) unload() (err error) {
	for _, p := range m.passes {
		err = errors.Join(err, p.step.Close())
	}
	clear(m.passes)
	m.current = nil
	return err
}

// RunAll computes the graph's values and gradients. Like the tape machine's, it then does nothing until Reset.
func (m *Machine) RunAll() error {
	if m.ran {
		return nil
	}
	if m.graph != nil {
		if err := m.prepare(); errors.Is(err, errUnbound) || errors.Is(err, errUpload) || errors.Is(err, errLoad) {
			return err
		} else if err != nil {
			m.useTape(err)
		}
	}
	if m.graph == nil {
		return m.tape.RunAll()
	}
	err := m.current.run(m.config.Rand)
	m.ran = err == nil
	return err
}

// prepare selects the pass for the next run, and gives it the values of the leaves.
func (m *Machine) prepare() error {
	if err := m.graph.checkSlices(); err != nil {
		return err
	}
	if err := m.selectPass(); err != nil {
		return err
	}
	return m.current.readLeaves()
}

// Reset prepares the machine for the next RunAll.
func (m *Machine) Reset() {
	m.ran = false
	m.tape.Reset()
}

// Let is the same as G.Let.
func (m *Machine) Let(n *G.Node, value any) error { return G.Let(n, value) }

// Recycle allows the next run to overwrite the tensors that the last run has bound to nodes, instead of allocating
// new ones. It has no effect with G.TraceExec. Package dist calls it when it has applied the run's gradients.
func (m *Machine) Recycle() {
	if m.current != nil && !m.graph.Trace {
		m.current.recycle = true
	}
}

// Device returns the device that runs the compiled graph, or nil if the graph runs on the tape machine.
func (m *Machine) Device() program.Device {
	if m.current == nil {
		return nil
	}
	return m.current.device
}

// Close frees the machine's memory on its device. The nodes keep their values.
func (m *Machine) Close() error { return errors.Join(m.unload(), m.tape.Close()) }
