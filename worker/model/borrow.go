package model

import (
	"errors"
	"unsafe"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Borrow has Backward, Forward and Score hand their pass to run from now on, which brings the parameters.
func (m *Model) Borrow(run func(pass worker.Loan) error) { m.lender = run }

// run runs a pass between the batch's Before and After.
func (m *Model) run(p Pass, d op.Draw, ready func(param int, grad []float32)) error {
	b := m.batch
	if err := b.before(d.Train); err != nil {
		return err
	}
	err := m.lend(p, d, ready)
	if err == nil && b.After != nil {
		err = b.After(p)
	}
	return err
}

// before prepares a pass: it weights the rows, and calls Before if there is one.
func (b *batch) before(training bool) error {
	if training && b.Targets != nil {
		b.weigh()
	}
	if b.Before == nil {
		return nil
	}
	return b.Before(training)
}

// lend runs a pass, or has the lender do so.
func (m *Model) lend(p Pass, d op.Draw, ready func(param int, grad []float32)) error {
	ready, err := m.batch.lookUps.use(ready)
	if err != nil {
		return err
	}
	if m.lender == nil {
		return p.Run(d, ready)
	}
	x, ok := p.(*Planned)
	if ok {
		_, ok = x.step.(program.Watched)
	}
	if !ok {
		return worker.BadInput(errors.New("worker.State: ShardParameters can't be combined with a network that does not run as a program on the processor: leave it out"))
	}
	if x.loan == nil {
		x.loan = newLoan(x, m.params)
	}
	x.loan.draw, x.loan.ready = d, ready
	return m.lender(x.loan)
}

// loan is a program as a worker.Loan. After its last instruction comes one that reads what is wanted.
type loan struct {
	pass              *Planned
	params, gradients [][]program.Value // by parameter
	uses              []worker.Use
	draw              op.Draw // of the run at hand
	ready             func(param int, grad []float32)
}

func newLoan(x *Planned, params []worker.Tensor) *loan {
	p := x.Program
	l := &loan{pass: x, params: make([][]program.Value, len(params)), gradients: make([][]program.Value, len(params))}
	at := map[unsafe.Pointer]int{}
	for i, t := range params {
		if len(t.Data.Bytes) > 0 {
			at[unsafe.Pointer(&t.Data.Bytes[0])] = i
		}
	}
	param, gradient := map[program.Value]int{}, map[program.Value]int{} // by root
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

// Uses says what each instruction touches.
func (l *loan) Uses() []worker.Use { return l.uses }

// PlaceParam says where a parameter lies.
func (l *loan) PlaceParam(param int, data []float32) { l.bind(l.params[param], data) }

// PlaceGradient says where a gradient goes.
func (l *loan) PlaceGradient(param int, data []float32) { l.bind(l.gradients[param], data) }

func (l *loan) bind(values []program.Value, data []float32) {
	for _, v := range values {
		l.pass.step.Bind(v, data)
	}
}

// Run runs the program.
func (l *loan) Run(before func(instruction int) error) error {
	l.pass.step.(program.Watched).Watch(before)
	if err := l.pass.Run(l.draw, l.ready); err != nil {
		return err
	}
	return before(len(l.uses) - 1)
}
