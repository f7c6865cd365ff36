package model

import (
	"errors"
	"unsafe"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Borrow enables parameter sharding (FSDP). After the call, Backward, Forward and Score hand their pass to the
// function run, which executes it and gathers each parameter when the pass needs it.
func (m *Model) Borrow(run func(pass worker.Loan) error) { m.runSharded = run }

// run runs a pass, and calls the batch's Before and After hooks around it.
func (m *Model) run(p Pass, d op.Draw, ready func(param int, grad []float32)) error {
	b := m.batch
	if err := b.before(d.Train); err != nil {
		return err
	}
	err := m.execute(p, d, ready)
	if err == nil && b.After != nil {
		err = b.After(p)
	}
	return err
}

// before prepares the batch for a pass. In training it sets the rows' loss weights from Targets, if there are any.
// It then calls the Before hook, if there is one.
func (b *batch) before(training bool) error {
	if training && b.Targets != nil {
		b.weigh()
	}
	if b.Before == nil {
		return nil
	}
	return b.Before(training)
}

// execute runs a pass. If the network has row-sharded embedding tables, the pass consumes the rows that were
// provided through Model.Supply, and fails if there are none.
func (m *Model) execute(p Pass, d op.Draw, ready func(param int, grad []float32)) error {
	ready, err := m.batch.lookUps.use(ready)
	if err != nil {
		return err
	}
	return m.fetchAndRun(p, d, ready)
}

// fetchAndRun runs a pass. With FSDP, it gathers each sharded parameter when the pass needs it.
func (m *Model) fetchAndRun(p Pass, d op.Draw, ready func(param int, grad []float32)) error {
	if m.runSharded == nil {
		return p.Run(d, ready)
	}
	x, ok := p.(*Planned)
	if ok {
		_, ok = x.step.(program.Watched)
	}
	if !ok {
		return worker.BadInput(errors.New("worker.State: ShardParameters requires a network that runs as a " +
			"compiled program: unset ShardParameters"))
	}
	if x.sharded == nil {
		x.sharded = newShardedPass(x.Program, x.step, x.memory, m.params)
		x.sharded.cover(0, len(x.Program.Code), x.Program.Wanted)
		x.sharded.run = x.Run
	}
	x.sharded.draw, x.sharded.ready = d, ready
	return m.runSharded(x.sharded)
}

// shardedPass adapts a program, or one phase of a pipeline chunk's program, to worker.Loan for parameter sharding
// (FSDP). It appends one virtual instruction that reads the program's outputs.
type shardedPass struct {
	program           *program.Program
	step              program.Step
	params, gradients [][]program.Value // indexed by parameter
	first             int               // the first instruction of the pass
	uses              []worker.Use
	run               func(d op.Draw, ready func(param int, grad []float32)) error
	// copies is non-nil if the program keeps gradients in its own memory, as a pipeline chunk does. It holds the
	// memory to which each gradient is copied.
	copies [][]float32

	// The current run.
	draw   op.Draw
	ready  func(param int, grad []float32)
	before func(instruction int) error

	watch    func(instruction int) error
	announce func(param int, grad []float32)
}

// newShardedPass finds the values of a loaded program that are parameters or their gradients. The map memory holds
// the buffers of the program's leaves.
func newShardedPass(p *program.Program, step program.Step, memory map[program.Value][]float32, params []worker.Tensor) *shardedPass {
	l := &shardedPass{program: p, step: step, params: make([][]program.Value, len(params)), gradients: make([][]program.Value, len(params))}
	at := map[unsafe.Pointer]int{}
	for i, t := range params {
		if len(t.Data.Bytes) > 0 {
			at[unsafe.Pointer(&t.Data.Bytes[0])] = i
		}
	}
	for v, data := range memory {
		if i, ok := at[unsafe.Pointer(unsafe.SliceData(data))]; ok {
			l.params[i] = append(l.params[i], v)
		}
	}
	for _, h := range p.Hooks {
		if h.ID < len(params) { // the others are rows of embedding tables
			l.gradients[h.ID] = append(l.gradients[h.ID], h.Value)
		}
	}
	l.watch = func(instruction int) error { return l.before(instruction - l.first) }
	l.announce = func(param int, grad []float32) {
		if param < len(l.copies) {
			copy(l.copies[param], grad)
		}
		l.ready(param, grad)
	}
	return l
}

// cover makes the pass consist of the instructions [from, to), after which the given values are read.
func (l *shardedPass) cover(from, to int, outputs []program.Value) {
	p := l.program
	byRoot := func(values [][]program.Value) map[program.Value]int {
		params := map[program.Value]int{}
		for i := range values {
			for _, v := range values[i] {
				params[p.Tensors[v].Root] = i
			}
		}
		return params
	}
	param, gradient := byRoot(l.params), byRoot(l.gradients)
	use := func(values []program.Value) (u worker.Use) {
		for _, v := range values {
			if i, ok := param[p.Tensors[v].Root]; ok {
				u.Params = append(u.Params, i)
			}
			if i, ok := gradient[p.Tensors[v].Root]; ok && l.copies == nil {
				u.Gradients = append(u.Gradients, i)
			}
		}
		return u
	}
	l.first = from
	for _, c := range p.Code[from:to] {
		if c.Op != nil {
			l.uses = append(l.uses, use(append([]program.Value{c.Out}, c.In...)))
			continue
		}
		u := use(c.In)
		if i := p.Hooks[c.Hook].ID; i < len(l.copies) {
			u.Gradients = []int{i}
		}
		l.uses = append(l.uses, u)
	}
	l.uses = append(l.uses, use(outputs))
}

// Uses returns the parameters and gradients that each instruction accesses.
func (l *shardedPass) Uses() []worker.Use { return l.uses }

// PlaceParam binds a parameter to data.
func (l *shardedPass) PlaceParam(param int, data []float32) { l.bind(l.params[param], data) }

// PlaceGradient makes the pass write a parameter's gradient to data.
func (l *shardedPass) PlaceGradient(param int, data []float32) {
	if l.copies != nil {
		l.copies[param] = data
		return
	}
	l.bind(l.gradients[param], data)
}

func (l *shardedPass) bind(values []program.Value, data []float32) {
	for _, v := range values {
		l.step.Bind(v, data)
	}
}

// Run runs the pass. It calls the callback with the index of each instruction before executing that instruction.
func (l *shardedPass) Run(before func(instruction int) error) error {
	l.before = before
	l.step.(program.Watched).Watch(l.watch)
	if err := l.run(l.draw, l.announce); err != nil {
		return err
	}
	return before(len(l.uses) - 1)
}
