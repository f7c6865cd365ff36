package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// Launcher is an Op that a GPU runs too. The files whose names end in _gpu have these methods
// of the operators in the files beside them.
type Launcher interface {
	Op
	// Launch queues what Run does, on memory of the device. It is called once for many runs,
	// which differ in what lies there.
	Launch(c *Launch) error
}

// Launches reports whether a GPU runs o. A Launcher that has a kernel for some of its attributes only
// says for which by a method of this name.
func Launches(o Op) bool {
	_, launcher := o.(Launcher)
	some, partly := o.(interface{ Launches() bool })
	return launcher && (!partly || some.Launches())
}

// Keyed is a Launcher that is Random.
type Keyed interface {
	Launcher
	// Keys are what the random bits of each row of the result hang from in a step, and 0 for
	// padding.
	Keys(d Draw, rows []uint64)
}

// Launch is what a Launcher works on: a Call, elsewhere.
type Launch struct {
	On    *cuda.Stream
	In    []Place
	Out   Place
	Saved cuda.Pointer
	Train bool
	Keys  cuda.Pointer // of a Keyed, one uint64 a row
}

// Place is a tensor in a device's memory.
type Place struct {
	Shape Shape
	At    cuda.Pointer
}

// copy has all of the result be what lies at x, unless it lies there.
func (c *Launch) copy(x cuda.Pointer) error {
	if x == c.Out.At {
		return nil
	}
	return c.On.Copy(c.Out.At, x, c.Out.Shape.Size())
}

// each applies f to every number of the first operand.
func (c *Launch) each(f cuda.Function) error {
	return cuda.Map(c.On, f, c.Out.At, c.In[0].At, c.Out.Shape.Size())
}

// combine applies f to pairs of numbers. What is shorter than the result is repeated.
func (c *Launch) combine(f cuda.Combination, a, b Place) error {
	return cuda.Combine(c.On, f, c.Out.At, c.Out.Shape.Size(), a.operand(), b.operand())
}

func (p Place) operand() cuda.Operand { return cuda.Operand{At: p.At, N: p.Shape.Size()} }

// rows are those of the last dimension.
func (p Place) rows() cuda.Lines {
	return cuda.Lines{Outer: matrix(p.Shape), N: last(p.Shape), Inner: 1}
}

// lines are those along an axis.
func (p Place) lines(axis int) cuda.Lines {
	return cuda.Lines{Outer: p.Shape[:axis].Size(), N: p.Shape[axis], Inner: p.Shape[axis+1:].Size()}
}
