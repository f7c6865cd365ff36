package op

import "github.com/gorun-ml/gorun/kernels/cuda"

// A Launcher is an Op that can also run on a GPU. The Launch methods of the built-in operators are in the files
// whose names end in _gpu.
type Launcher interface {
	Op
	// Launch enqueues the equivalent of Run on device memory. The enqueued work is captured once and replayed for
	// many runs, with different data in the same memory.
	Launch(c *Launch) error
}

// Launches reports whether a GPU can run o. A Launcher whose kernels support only some attribute values reports
// that with a method Launches() bool.
func Launches(o Op) bool {
	_, launcher := o.(Launcher)
	some, partly := o.(interface{ Launches() bool })
	return launcher && (!partly || some.Launches())
}

// Keyed is a GPU operator that uses random numbers, such as Dropout (see Random). It gets one random key per row in
// Launch.Keys.
type Keyed interface {
	Launcher
	// Keys fills rows with the random key of each row of the result for a step. The key of a padding row is 0.
	Keys(d Draw, rows []uint64)
}

// Launch holds the arguments of Launcher.Launch. It is the GPU counterpart of Call.
type Launch struct {
	On    *cuda.Stream
	In    []Place
	Out   Place
	Saved cuda.Pointer
	Train bool
	Keys  cuda.Pointer // for a Keyed operator, one uint64 per row
}

// A Place is a tensor in device memory.
type Place struct {
	Shape Shape
	At    cuda.Pointer
}

// copy copies the data at x to the result, unless the result is already at x.
func (c *Launch) copy(x cuda.Pointer) error {
	if x == c.Out.At {
		return nil
	}
	return c.On.Copy(c.Out.At, x, c.Out.Shape.Size())
}

// each launches a kernel that applies f to every element of the first operand, and writes the result to c.Out.
func (c *Launch) each(f cuda.Function) error {
	return cuda.Map(c.On, f, c.Out.At, c.In[0].At, c.Out.Shape.Size())
}

// combine launches a kernel that applies f element-wise to a and b, and writes the result to c.Out. An operand that
// is shorter than the result is repeated.
func (c *Launch) combine(f cuda.Combination, a, b Place) error {
	return cuda.Combine(c.On, f, c.Out.At, c.Out.Shape.Size(), a.operand(), b.operand())
}

func (p Place) operand() cuda.Operand { return cuda.Operand{At: p.At, N: p.Shape.Size()} }

// rows describes p as a set of vectors along its last dimension, for row-wise kernels such as softmax.
func (p Place) rows() cuda.Lines {
	return cuda.Lines{Outer: matrix(p.Shape), N: last(p.Shape), Inner: 1}
}

// lines describes p as a set of vectors along the given axis, for kernels such as softmax.
func (p Place) lines(axis int) cuda.Lines {
	return cuda.Lines{Outer: p.Shape[:axis].Size(), N: p.Shape[axis], Inner: p.Shape[axis+1:].Size()}
}
