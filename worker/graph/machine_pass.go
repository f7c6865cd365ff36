package graph

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// machinePass is a Machine's compiled program for one combination of modes, and its links to the graph's nodes:
//
//	leaves ──► program ──► gradients, during the backward pass
//	                   └─► values and norms ──► reads
type machinePass struct {
	program *program.Program
	memory  map[program.Value][]float32
	device  program.Device
	step    program.Step

	leaves    []*leafInput
	gradients []*gradientOutput // by hook
	values    []*valueOutput
	omitted   G.Nodes
	norms     []*normState
	reads     []read
	noise     []noiseInput

	draw    op.Draw
	onHook  func(hook int)
	recycle bool // the next run may overwrite the tensors of the last
}

var errLoad = errors.New("can't load the compiled graph")

// load loads the program on the configured device, or on the CPU if that device lacks an operator.
func (p *machinePass) load(config MachineConfig) (err error) {
	p.device = config.Device
	p.step, err = p.device.Load(p.program)
	if _, lacks := errors.AsType[*program.UnsupportedError](err); lacks {
		config.Notify(fmt.Sprintf("the graph runs on the CPU instead of the GPU: %v", err))
		p.device = program.CPU{}
		p.step, err = p.device.Load(p.program)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errLoad, err)
	}
	for v, data := range p.memory {
		p.step.Bind(v, data)
	}
	p.onHook = func(hook int) {
		g := p.gradients[hook]
		g.deliver(p.step.Read(p.program.Hooks[hook].Value))
		if config.Ready != nil {
			config.Ready(g.learnable)
		}
	}
	return nil
}

// readLeaves gives the program the current values of the graph's leaves.
func (p *machinePass) readLeaves() error {
	for _, l := range p.leaves {
		if err := l.read(p.device, p.step); err != nil {
			return fmt.Errorf("%s %w", describeLeaf(l.node), err)
		}
	}
	return nil
}

// run runs the program, and binds its results to the graph's nodes.
func (p *machinePass) run(random *rand.Rand) error {
	if p.draw.Samples != nil { // the graph has dropout
		p.draw.Seed = random.Uint64()
	}
	for _, n := range p.noise {
		n.fill(random)
	}
	for _, s := range p.norms {
		s.readRunning()
	}
	p.renewOutputs()
	if err := p.step.Run(p.draw, p.onHook); err != nil {
		return err
	}
	for _, v := range p.values {
		v.write(p.result(v.wanted))
	}
	for _, n := range p.omitted {
		*boundValue(n) = valueWithoutRead{n}
	}
	for _, s := range p.norms {
		if s.training {
			s.track(p.result(s.shift), p.result(s.moments))
		}
	}
	for _, r := range p.reads {
		if err := r.copyValue(); err != nil {
			return fmt.Errorf("G.Read of %s: %w", r.node.Name(), err)
		}
	}
	return nil
}

// renewOutputs provides the memory for the results of a run.
func (p *machinePass) renewOutputs() {
	for _, v := range p.values {
		v.renew(p.recycle)
	}
	_, onCPU := p.device.(program.CPU)
	for hook, g := range p.gradients {
		if g.renew(p.recycle) && onCPU && g.narrow != nil { // saves a copy, but a GPU would have to capture its graphs again
			p.step.Bind(p.program.Hooks[hook].Value, g.narrow)
		}
	}
	p.recycle = false
}

func (p *machinePass) result(wanted int) []float32 { return p.step.Read(p.program.Wanted[wanted]) }
