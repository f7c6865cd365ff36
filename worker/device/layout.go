package device

import (
	"unsafe"

	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A layout holds the device addresses of the host arrays that are bound to a loaded program (a step). It also holds
// the division of the program's instructions into segments, which the GPU runs without involving the host. It stays
// valid as long as the same arrays are bound and have the same GPU mirrors.
type layout struct {
	external []cuda.Pointer // device address of each External tensor, indexed by Tensor.Root

	inputs block // arrays without a mirror, and random keys
	copied []copied
	keys   []keys

	gradients block // staging for hooks whose arrays have no mirror
	home      []int // offset in gradients for each root, or -1
	results   block // wanted values; only the host side is used
	wanted    []int // offset in results of each wanted value

	sums      block // values to all-reduce; only the host side is used
	segments  []segment
	transfers []*transfer
	onDevice  []int // hooks whose values stay on the device
}

// copied locates a host array that has no resident GPU buffer, and so is uploaded for each run.
type copied struct {
	root   program.Value
	offset int
}

// keys locates the random keys of an op.Keyed operator.
type keys struct {
	instruction int
	offset      int
	rows        int
}

// A segment is a range of instructions that the device runs without involving the host.
type segment struct {
	from, to  int
	graph     *cuda.Graph // nil until it is captured
	transfer  *transfer   // the gradients that are complete after the segment, or nil
	transfers int         // number of transfers up to and including this segment
	sum       *allReduced // the value to all-reduce after the segment, or nil
}

// allReduced locates the result of an op.AllSum on the GPU, and the host buffer in which it is all-reduced.
type allReduced struct {
	at        cuda.Pointer
	offset, n int // in layout.sums
}

// maxTransfer is the maximum number of bytes of gradients per copy, unless a single gradient is larger. The limit
// lets the host process the first gradients while later ones are in flight.
const maxTransfer = 4 << 20

// A transfer is one device-to-host copy of gradients that are contiguous on both sides: a gradient bucket, or part
// of one. A compressed bucket is always copied whole. A bucket that is all-reduced directly between GPUs (see
// GPU.Expose) is not copied. Its transfer only notifies the host that the bucket is complete.
type transfer struct {
	hooks   []int
	from    cuda.Pointer
	to      []byte
	mirror  cuda.Pointer // the mirror that contains the data, or 0; a copy cannot span mirrors
	packed  mirror       // the mirror that is compressed into from, if it has a wire buffer
	final   *cuda.Event  // signals that the gradients are complete on the device
	arrived *cuda.Event
}

// arrange builds s.layout, which gives a device address to each host array that is currently bound to the program.
// An array uses its resident GPU buffer (mirror) if it has one, and otherwise gets space in a staging buffer.
func (s *step) arrange() error {
	if s.layout != nil {
		if err := s.layout.close(s.gpu.device); err != nil {
			return err
		}
	}
	s.runs, s.version = 0, s.gpu.version
	l := &layout{external: make([]cuda.Pointer, len(s.program.Tensors)), home: make([]int, len(s.program.Tensors))}
	s.layout = l
	for v, t := range s.program.Tensors {
		l.home[v] = -1
		if t.Place != program.External || t.Root != program.Value(v) {
			continue
		}
		var held bool
		if l.external[v], held = s.gpu.mirrors.of(s.bound[v]); held {
			continue
		}
		if s.hook[v] {
			l.home[v] = l.gradients.add(t.Shape.Size())
			continue
		}
		l.copied = append(l.copied, copied{program.Value(v), l.inputs.add(t.Shape.Size())})
	}
	for i, c := range s.program.Code {
		if _, ok := c.Op.(op.Keyed); ok {
			rows := s.program.Tensors[c.Out].Shape[0]
			l.keys = append(l.keys, keys{i, l.inputs.add(2 * rows), rows})
		}
	}
	for _, v := range s.program.Wanted {
		l.wanted = append(l.wanted, l.results.add(s.program.Tensors[v].Shape.Size()))
	}
	if err := s.makeRoom(4 * (l.inputs.size + l.gradients.size + l.results.size)); err != nil {
		return err
	}
	if s.version != s.gpu.version { // arrays have lost their mirrors
		return s.arrange()
	}
	for _, b := range []*block{&l.inputs, &l.gradients, &l.results} {
		if err := b.alloc(s.gpu.device); err != nil {
			return err
		}
	}
	for _, c := range l.copied {
		l.external[c.root] = l.inputs.at.At(c.offset)
	}
	for root, offset := range l.home {
		if offset >= 0 {
			l.external[root] = l.gradients.at.At(offset)
		}
	}
	err := l.cut(s)
	s.stale = err != nil
	return err
}

// cut splits the step's code into segments at the points where the host has work to do: an all-reduce, or a
// gradient download.
func (l *layout) cut(s *step) error {
	from := 0
	end := func(at int, t *transfer, x *allReduced) {
		l.segments = append(l.segments, segment{from: from, to: at, transfer: t, transfers: len(l.transfers), sum: x})
		from = at
	}
	whole := make(map[cuda.Pointer]*transfer) // keyed by mirror
	for i, c := range s.program.Code {
		if _, ok := c.Op.(op.AllSum); ok {
			n := s.program.Tensors[c.Out].Shape.Size()
			end(i+1, nil, &allReduced{s.at(c.Out), l.sums.add(n), n})
		}
		if c.Op != nil {
			continue
		}
		gradient := l.gradient(s, c.Hook)
		w := s.gpu.mirrors.find(gradient)
		if w != nil && !w.shared {
			l.onDevice = append(l.onDevice, c.Hook)
			continue
		}
		t := &transfer{hooks: []int{c.Hook}, from: s.at(s.program.Hooks[c.Hook].Value), to: bytesOf(gradient)}
		if w != nil {
			t.mirror = w.at
		}
		if w != nil && (w.exposed || w.wire.host.Type != 0) {
			if t = whole[w.at]; t == nil {
				t = &transfer{from: w.wire.at, to: w.wire.host.Bytes, packed: *w}
				whole[w.at] = t
			}
			if t.hooks = append(t.hooks, c.Hook); s.sizeOf(t.hooks) < w.bytes/4 {
				continue
			}
		} else if n := len(l.segments); n > 0 && l.segments[n-1].transfer.precedes(t) {
			p := &l.segments[n-1]
			p.transfer.hooks, p.transfer.to = append(p.transfer.hooks, c.Hook), unsafe.Slice(&p.transfer.to[0], len(p.transfer.to)+len(t.to))
			p.to, from = i+1, i+1
			continue
		}
		for _, e := range []**cuda.Event{&t.final, &t.arrived} {
			var err error
			if *e, err = s.gpu.device.NewEvent(); err != nil {
				return err
			}
		}
		l.transfers = append(l.transfers, t)
		end(i+1, t, nil)
	}
	end(len(s.program.Code), nil, nil)
	return l.sums.alloc(s.gpu.device)
}

// precedes reports whether the gradient download next can be merged into t as a single copy. That requires next to
// follow t directly in both device and host memory. t may be nil.
func (t *transfer) precedes(next *transfer) bool {
	return t != nil && t.packed.wire.host.Type == 0 && t.mirror == next.mirror &&
		len(t.to)+len(next.to) <= maxTransfer && t.from+cuda.Pointer(len(t.to)) == next.from &&
		uintptr(unsafe.Pointer(&t.to[0]))+uintptr(len(t.to)) == uintptr(unsafe.Pointer(&next.to[0]))
}

// sizeOf returns the total number of elements in the gradients with the given indices in Program.Hooks.
func (s *step) sizeOf(hooks []int) (n int) {
	for _, hook := range hooks {
		n += s.program.Tensors[s.program.Hooks[hook].Value].Shape.Size()
	}
	return n
}
