package device

import (
	"unsafe"

	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// layout is where a step finds what is bound to it, and how it is cut into parts. It holds as
// long as the same arrays are bound and held.
type layout struct {
	external []cuda.Pointer // by root

	inputs block // arrays that aren't held, and keys
	copied []copied
	keys   []keys

	gradients block // hooks whose arrays aren't held
	home      []int // by root, where in gradients, or -1
	results   block // what is wanted; only the host's part is used
	wanted    []int // where

	sums      block // what ranks add up; only the host's part is used
	parts     []part
	transfers []*transfer
	staying   []int // hooks whose numbers the host doesn't get
}

// copied is an array that is copied to the device for each run.
type copied struct {
	root   program.Value
	offset int
}

// keys are those of a Keyed operator.
type keys struct {
	instruction int
	offset      int
	rows        int
}

// part is code that the device runs without the host.
type part struct {
	from, to  int
	graph     *cuda.Graph // nil until it was captured
	transfer  *transfer   // of gradients that are final after it, or nil
	transfers int         // so far
	sum       *exchanged  // what ranks add up after it, or nil
}

// exchanged is the result of an AllSum.
type exchanged struct {
	at        cuda.Pointer
	offset, n int // in the block of sums
}

// mostTransfer is how many bytes of gradients travel in one copy, unless one has more: the
// host can look at the first while the next are on their way.
const mostTransfer = 4 << 20

// transfer is a run of hooks that lie back to back, on the device and on the host: those of a
// bucket, or of a part of one. One that is packed travels as a whole. Of one that is exposed nothing
// travels: the host is told that all of it is there.
type transfer struct {
	hooks   []int
	from    cuda.Pointer
	to      []byte
	mirror  cuda.Pointer // that it lies in, or 0: a copy can't go beyond
	packed  mirror       // of which from is made, if it has a wire
	final   *cuda.Event  // on the device
	arrived *cuda.Event
}

// arrange makes the layout for what is bound and held now.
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

// cut finds where the host has something to do, and the parts between.
func (l *layout) cut(s *step) error {
	from := 0
	end := func(at int, t *transfer, x *exchanged) {
		l.parts = append(l.parts, part{from: from, to: at, transfer: t, transfers: len(l.transfers), sum: x})
		from = at
	}
	whole := make(map[cuda.Pointer]*transfer) // by mirror
	for i, c := range s.program.Code {
		if _, ok := c.Op.(op.AllSum); ok {
			n := s.program.Tensors[c.Out].Shape.Size()
			end(i+1, nil, &exchanged{s.at(c.Out), l.sums.add(n), n})
		}
		if c.Op != nil {
			continue
		}
		gradient := l.gradient(s, c.Hook)
		w := s.gpu.mirrors.find(gradient)
		if w != nil && !w.shared {
			l.staying = append(l.staying, c.Hook)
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
		} else if n := len(l.parts); n > 0 && l.parts[n-1].transfer.precedes(t) {
			p := &l.parts[n-1]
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

// precedes reports whether next can travel with t, which may be nil.
func (t *transfer) precedes(next *transfer) bool {
	return t != nil && t.packed.wire.host.Type == 0 && t.mirror == next.mirror && len(t.to)+len(next.to) <= mostTransfer && t.from+cuda.Pointer(len(t.to)) == next.from &&
		uintptr(unsafe.Pointer(&t.to[0]))+uintptr(len(t.to)) == uintptr(unsafe.Pointer(&next.to[0]))
}

// sizeOf is how many numbers some hooks have.
func (s *step) sizeOf(hooks []int) (n int) {
	for _, hook := range hooks {
		n += s.program.Tensors[s.program.Hooks[hook].Value].Shape.Size()
	}
	return n
}
