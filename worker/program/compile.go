package program

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/op"
)

// Compile optimizes the program and plans its memory. The Builder must not be used afterwards.
func (b *Builder) Compile() (*Program, error) {
	if err := b.fold(); err != nil {
		return nil, err
	}
	b.prune()
	b.alias()
	hooks, err := b.detach()
	if err != nil {
		return nil, err
	}
	p := &Program{Hooks: hooks, Wanted: b.wanted}
	b.plan(p)
	return p, nil
}

// fold performs constant folding: it evaluates the operators whose operands are all constant, and removes them from
// the program.
func (b *Builder) fold() error {
	var rest []instruction
	for _, c := range b.code {
		if !b.foldable(c) {
			rest = append(rest, c)
			continue
		}
		in := make([]op.View, len(c.in))
		for i, v := range c.in {
			in[i] = op.View{Shape: b.tensors[v].Shape, Data: b.tensors[v].Data}
		}
		out, err := run(c.op, in)
		if err != nil {
			return err
		}
		b.tensors[c.out].Place, b.tensors[c.out].Data = Constant, out.Data
	}
	b.code = rest
	return nil
}

func (b *Builder) foldable(c instruction) bool {
	if c.op == nil || c.saver != none {
		return false
	}
	if _, saves := c.op.(op.Saver); saves {
		return false
	}
	if _, random := c.op.(op.Random); random {
		return false
	}
	for _, v := range c.in {
		if b.tensors[v].Place != Constant {
			return false
		}
	}
	return true
}

// run is like op.Run, but converts panics to errors.
func run(o op.Op, in []op.View) (out op.View, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("operator %s on constants: %v", op.Name(o), p)
		}
	}()
	return op.Run(o, in...)
}

// prune performs dead code elimination: it removes the operators that no hook or output depends on.
func (b *Builder) prune() {
	needed := make([]bool, len(b.tensors))
	for _, v := range b.wanted {
		needed[v] = true
	}
	kept := make([]bool, len(b.code))
	for i := len(b.code) - 1; i >= 0; i-- {
		c := b.code[i]
		if c.op != nil && !needed[c.out] {
			b.tensors[c.out].Place = Unused
			continue
		}
		kept[i] = true
		for _, v := range c.in {
			needed[v] = true
		}
		if c.saver != none {
			needed[c.saver] = true
		}
	}
	var rest []instruction
	for i, c := range b.code {
		if kept[i] {
			rest = append(rest, c)
		}
	}
	b.code = rest
}

// alias removes the operators that only change the shape. Their results share their operands' memory.
func (b *Builder) alias() {
	var rest []instruction
	for _, c := range b.code {
		if _, ok := c.op.(op.Alias); ok {
			from := &b.tensors[c.in[0]]
			to := &b.tensors[c.out]
			to.Root, to.Place, to.Data = from.Root, from.Place, from.Data
			continue
		}
		rest = append(rest, c)
	}
	b.code = rest
}

// detach gives each hook (a value that is passed to the ready callback; see Announce) its own tensor in the
// caller's memory. This is needed because the caller owns the value from the callback on. If nothing reads the
// value's memory afterwards, the value itself becomes that tensor. Otherwise it is copied.
func (b *Builder) detach() ([]Hook, error) {
	last := make([]int, len(b.tensors)) // last instruction that reads each root
	for i, c := range b.code {
		for _, v := range c.in {
			last[b.tensors[v].Root] = i
		}
	}
	for _, v := range b.wanted {
		last[b.tensors[v].Root] = len(b.code)
	}
	var hooks []Hook
	var code []instruction
	for i, c := range b.code {
		if c.op != nil || c.pause {
			code = append(code, c)
			continue
		}
		v := c.in[0]
		if c.lent {
			hooks = append(hooks, Hook{Value: v, ID: c.hook})
			c.hook = len(hooks) - 1
			code = append(code, c)
			continue
		}
		t := b.tensors[v]
		if own := t.Place == Arena && last[t.Root] == i; !own {
			v = b.add(Tensor{Name: "copy", Shape: t.Shape}, -1)
			code = append(code, instruction{op: op.Copy{}, in: c.in, out: v, saver: none})
		}
		root := b.tensors[v].Root
		for w := range b.tensors {
			if b.tensors[w].Root == root {
				b.tensors[w].Place = External
			}
		}
		code = append(code, instruction{in: []Value{v}, out: none, saver: none, hook: len(hooks)})
		hooks = append(hooks, Hook{Value: v, ID: c.hook})
	}
	b.code = code
	return hooks, nil
}
