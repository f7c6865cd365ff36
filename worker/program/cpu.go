package program

import (
	"fmt"
	"path"
	"reflect"
	"strings"
	"time"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/panics"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/worker/op"
)

// CPU is the Device that is always available. It calls each operator's Run method in turn.
type CPU struct {
	// BFloat16 allows matrix multiplications to round their inputs to bfloat16. See gemm.Workspace.
	BFloat16 bool
}

// Load allocates all the memory that the program needs. Runs do not allocate, except that the first one grows the
// workspace.
func (c CPU) Load(p *Program) (Step, error) {
	arena := aligned(p.Arena)
	return load(p, arena[:p.Kept], arena[p.Kept:], c.workspace()), nil
}

// LoadOn is like Load, but uses the caller's memory, which programs that never run at the same time can share. arena
// must have at least p.Arena elements, and should be aligned to 64 bytes.
func (c CPU) LoadOn(p *Program, arena []float32, work *op.Workspace) Step {
	work.Product.BFloat16 = c.BFloat16
	return load(p, arena[:p.Kept], arena[p.Kept:p.Arena], work)
}

func (c CPU) workspace() *op.Workspace {
	work := new(op.Workspace)
	work.Product.BFloat16 = c.BFloat16
	return work
}

func load(p *Program, kept, scratch []float32, work *op.Workspace) *step {
	s := &step{program: p, kept: kept, scratch: scratch, external: make([][]float32, len(p.Tensors)), calls: make([]op.Call, len(p.Code))}
	for i := range p.Code {
		c, call := &p.Code[i], &s.calls[i]
		if c.Op == nil {
			continue
		}
		call.Work = work
		call.Saved = s.arena(c.Saved.Offset, c.Saved.Len)
		call.In = make([]op.View, len(c.In))
		for j, v := range c.In {
			call.In[j] = s.view(v)
		}
		call.Out = s.view(c.Out)
	}
	return s
}

type step struct {
	program  *Program
	kept     []float32   // the arena up to Program.Kept
	scratch  []float32   // the rest of the arena
	external [][]float32 // the bound memory of External tensors, indexed by Tensor.Root
	calls    []op.Call
	spent    []time.Duration             // indexed by instruction; nil unless timing is on
	before   func(instruction int) error // set by Watch, or nil
	last     int                         // the instruction that ran last
}

// Time makes every later run add the duration of instruction i to spent[i]. It implements Timed.
func (s *step) Time(spent []time.Duration) { s.spent = spent }

// arena returns n elements of the program's planned memory for intermediate tensors, starting at offset.
func (s *step) arena(offset, n int) []float32 {
	if offset < s.program.Kept {
		return s.kept[offset:][:n:n]
	}
	return s.scratch[offset-s.program.Kept:][:n:n]
}

// view returns the memory of v. Its Data is nil if v is external and not yet bound.
func (s *step) view(v Value) op.View {
	t := &s.program.Tensors[v]
	n := t.Shape.Size()
	switch t.Place {
	case Constant:
		return op.View{Shape: t.Shape, Data: t.Data}
	case Arena:
		return op.View{Shape: t.Shape, Data: s.arena(t.Offset, n)}
	}
	return op.View{Shape: t.Shape, Data: s.external[t.Root]}
}

// Bind sets the memory of the External tensor v, and updates all operator calls that use it.
func (s *step) Bind(v Value, data []float32) {
	root := s.program.Tensors[v].Root
	if n := s.program.Tensors[v].Shape.Size(); data != nil && len(data) != n {
		panic(fmt.Sprintf("bind %d elements to %s of shape %v, which has %d", len(data), s.program.Tensors[v].Name, s.program.Tensors[v].Shape, n))
	}
	s.external[root] = data
	for i := range s.program.Code {
		c, call := &s.program.Code[i], &s.calls[i]
		if c.Op == nil {
			continue
		}
		for j, w := range c.In {
			if t := &s.program.Tensors[w]; t.Place == External && t.Root == root {
				call.In[j].Data = data
			}
		}
		if t := &s.program.Tensors[c.Out]; t.Place == External && t.Root == root {
			call.Out.Data = data
		}
	}
}

// Run runs the program. A panic in an operator becomes an error, and a panic in ready propagates to the caller.
func (s *step) Run(d op.Draw, ready func(hook int)) error {
	return s.run(0, len(s.program.Code), d, ready)
}

// run runs the instructions in [from, to).
func (s *step) run(from, to int, d op.Draw, ready func(hook int)) (err error) {
	for _, h := range s.program.Hooks {
		if t := &s.program.Tensors[h.Value]; t.Place == External && s.external[t.Root] == nil {
			s.Bind(h.Value, make([]float32, t.Shape.Size()))
		}
	}
	var current *Instruction
	defer func() {
		if current == nil {
			return
		}
		if cause := recover(); cause != nil {
			if isCustom(current.Op) {
				cause = panics.New(cause)
			}
			err = failed(s.program.describe(current), cause)
		}
	}()
	for i := from; i < to; i++ {
		if s.before != nil {
			if err := s.before(i); err != nil {
				return err
			}
		}
		c := &s.program.Code[i]
		if c.Op == nil {
			ready(c.Hook)
			continue
		}
		if d.Ended != nil {
			if err := d.Ended(); err != nil {
				return err
			}
		}
		current, s.last = c, i
		call := &s.calls[i]
		call.Draw = d
		if s.spent == nil {
			c.Op.Run(call)
		} else {
			began := time.Now()
			c.Op.Run(call)
			s.spent[i] += time.Since(began)
		}
		current = nil
	}
	return nil
}

// Finite reports whether v is known to contain no NaN or infinity, without reading v. Call it only inside the
// callback (ready) by which a run signals that v is complete.
func (s *step) Finite(v Value) bool {
	c := &s.program.Code[s.last]
	o, ok := c.Op.(op.Bounded)
	return ok && c.Out == v && o.Finite(&s.calls[s.last])
}

// failed converts a recovered panic into an error. If the panic value is an error, it is wrapped.
func failed(what string, cause any) error {
	if err, ok := cause.(error); ok {
		return fmt.Errorf("%s: %w", what, err)
	}
	return fmt.Errorf("%s: %v", what, cause)
}

// isCustom reports whether an operator is the program's own, so that its author needs the stack of a panic. gorun's
// operators panic only to reject an input.
func isCustom(operator any) bool {
	t := reflect.TypeOf(operator)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return !strings.HasPrefix(t.PkgPath(), path.Dir(reflect.TypeFor[step]().PkgPath()))
}

// Read returns v's memory.
func (s *step) Read(v Value) []float32 { return s.view(v).Data }

// Close does nothing, because the memory is garbage collected.
func (s *step) Close() error { return nil }

// aligned allocates n floats, aligned to 64 bytes.
func aligned(n int) []float32 {
	p := make([]float32, n+align)
	ram.UseHugePages(p)
	skip := (align - int(uintptr(unsafe.Pointer(&p[0]))/4%align)) % align
	return p[skip : skip+n : skip+n]
}
