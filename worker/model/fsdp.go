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

// execute runs a pass, through the FSDP runner if Borrow has set one.
func (m *Model) execute(p Pass, d op.Draw, ready func(param int, grad []float32)) error {
	ready, err := m.batch.lookUps.use(ready)
	if err != nil {
		return err
	}
	if m.runSharded == nil {
		return p.Run(d, ready)
	}
	x, ok := p.(*Planned)
	if ok {
		_, ok = x.step.(program.Watched)
	}
	if !ok {
		return worker.BadInput(errors.New("worker.State: ShardParameters requires a network that runs as a " +
			"compiled program on the CPU: unset ShardParameters"))
	}
	if x.sharded == nil {
		x.sharded = newShardedPass(x, m.params)
	}
	x.sharded.draw, x.sharded.ready = d, ready
	return m.runSharded(x.sharded)
}

// shardedPass adapts a program to worker.Loan, for parameter sharding (FSDP). It appends one virtual instruction
// that reads the program's outputs.
type shardedPass struct {
	pass              *Planned
	params, gradients [][]program.Value // indexed by parameter
	uses              []worker.Use
	draw              op.Draw // for the current run
	ready             func(param int, grad []float32)
}

func newShardedPass(x *Planned, params []worker.Tensor) *shardedPass {
	p := x.Program
	l := &shardedPass{pass: x, params: make([][]program.Value, len(params)), gradients: make([][]program.Value, len(params))}
	at := map[unsafe.Pointer]int{}
	for i, t := range params {
		if len(t.Data.Bytes) > 0 {
			at[unsafe.Pointer(&t.Data.Bytes[0])] = i
		}
	}
	param, gradient := map[program.Value]int{}, map[program.Value]int{} // parameter indices by root value
	for v, data := range x.memory {
		if i, ok := at[unsafe.Pointer(unsafe.SliceData(data))]; ok {
			param[p.Tensors[v].Root], l.params[i] = i, append(l.params[i], v)
		}
	}
	for _, h := range p.Hooks {
		gradient[p.Tensors[h.Value].Root], l.gradients[h.ID] = h.ID, append(l.gradients[h.ID], h.Value)
	}
	use := func(values []program.Value) (u worker.Use) {
		for _, v := range values {
			if i, ok := param[p.Tensors[v].Root]; ok {
				u.Params = append(u.Params, i)
			}
			if i, ok := gradient[p.Tensors[v].Root]; ok {
				u.Gradients = append(u.Gradients, i)
			}
		}
		return u
	}
	for _, c := range p.Code {
		touched := c.In
		if c.Op != nil {
			touched = append([]program.Value{c.Out}, c.In...)
		}
		l.uses = append(l.uses, use(touched))
	}
	l.uses = append(l.uses, use(p.Wanted))
	return l
}

// Uses returns the parameters and gradients that each instruction accesses.
func (l *shardedPass) Uses() []worker.Use { return l.uses }

// PlaceParam binds a parameter to data.
func (l *shardedPass) PlaceParam(param int, data []float32) { l.bind(l.params[param], data) }

// PlaceGradient binds a parameter's gradient to data.
func (l *shardedPass) PlaceGradient(param int, data []float32) { l.bind(l.gradients[param], data) }

func (l *shardedPass) bind(values []program.Value, data []float32) {
	for _, v := range values {
		l.pass.step.Bind(v, data)
	}
}

// Run runs the program. It calls the callback with the index of each instruction before executing that instruction.
func (l *shardedPass) Run(before func(instruction int) error) error {
	l.pass.step.(program.Watched).Watch(before)
	if err := l.pass.Run(l.draw, l.ready); err != nil {
		return err
	}
	return before(len(l.uses) - 1)
}
