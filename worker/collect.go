package worker

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// collectWindow is how many bytes of a whole tensor rank 0 puts together at once.
const collectWindow = 1 << 20

// collect copies the model's tensors, or those that have a prefix before their names, from the ranks' cuts
// to rank 0. There it returns them whole, unless the copy has failed. It is collective.
func (s *Session) collect(prefix string, into *wholeCopy) (whole []checkpoint.Tensor, err error) {
	parts, c, err := s.catalogued()
	if err != nil {
		return nil, err
	}
	var from []listed
	senders := []int{0}
	for _, t := range c.tensors {
		if !t.weight {
			continue
		}
		i, ok := c.index[prefix+t.Name]
		if !ok {
			return nil, fmt.Errorf("no rank has %s", prefix+t.Name)
		}
		if err := c.tensors[i].check(); err != nil {
			return nil, err
		}
		whole, from = append(whole, t.Tensor), append(from, c.tensors[i])
		for _, g := range c.tensors[i].groups {
			senders = append(senders, c.groups[g][0])
		}
	}
	slices.Sort(senders)
	if senders = slices.Compact(senders); !slices.Contains(senders, s.rank) {
		return nil, nil
	}
	x := collector{comm: s.comm, doing: &s.p.doing, into: into, own: map[string]checkpoint.Part{}}
	if len(senders) < s.size {
		if x.comm, err = s.comm.Sub(senders); err != nil {
			return nil, err
		}
		defer func() { err = cmp.Or(err, x.comm.Close()) }()
	}
	for _, p := range parts {
		x.own[p.Name] = p
	}
	if s.rank == 0 {
		into.begin(whole, s.p.scratchFolders())
	}
	for i, t := range from {
		cuts := make([]*Cut, len(senders))
		for k, g := range t.groups {
			at, _ := slices.BinarySearch(senders, c.groups[g][0])
			cuts[at] = &t.cuts[k]
		}
		if err := x.tensor(i, t.Tensor, cuts); err != nil {
			return nil, fmt.Errorf("%s: %w", t.Name, err)
		}
	}
	if s.rank != 0 {
		return nil, nil
	}
	return into.end(whole), nil
}

// collector moves cuts to the first rank of its group.
type collector struct {
	comm             *collective.Comm
	doing            *activity
	own              map[string]checkpoint.Part
	into             *wholeCopy
	received, window []byte
}

// tensor collects the i-th tensor, of which each rank sends one of cuts, or nothing for nil.
func (x *collector) tensor(i int, t checkpoint.Tensor, cuts []*Cut) error {
	rank, width := x.comm.Rank(), t.Data.Type.Size()
	if rank == 0 && x.window == nil {
		x.received, x.window = make([]byte, collectWindow), make([]byte, collectWindow)
	}
	sent, coming := make([]int, len(cuts)), make([]int, len(cuts))
	for at, all := 0, int(size(Tensor(t)))/width; at < all; at += collectWindow / width {
		end := min(at+collectWindow/width, all)
		var own, received []byte
		if c := cuts[rank]; c != nil {
			own = x.own[t.Name].Data.Bytes[c.Before(at)*width : c.Before(end)*width]
		}
		sent[0] = len(own)
		if rank == 0 {
			received = x.received[:(end-at)*width]
			for r, c := range cuts {
				if c != nil {
					coming[r] = (c.Before(end) - c.Before(at)) * width
				}
			}
		}
		x.doing.set(waits)
		if err := x.comm.AllToAllV(kernels.Of(received), coming, kernels.Of(own), sent); err != nil {
			return err
		}
		if rank != 0 {
			continue
		}
		x.doing.set(saves)
		for _, c := range cuts {
			if c == nil {
				continue
			}
			for r := range c.Runs(c.Before(at), c.Before(end)) {
				received = received[copy(x.window[(r.Whole-at)*width:][:r.Len*width], received):]
			}
		}
		x.into.write(i, at*width, x.window[:(end-at)*width])
	}
	return nil
}

// wholeCopy holds whole tensors in a mapped file without a name. They take memory only while they are read,
// and the system can take that back. Each gathering uses the same memory, which the program may keep: so
// it lives as long as the process.
type wholeCopy struct {
	file    *os.File // nil where none can be made or mapped: memory is the heap's then
	memory  []byte
	offsets map[string]int // by name, because each generation lists tensors in another order
	places  []int          // of the tensors that are being written
	err     error          // of this gathering; it goes on, because the program may not need it
}

// scratchFolders are where a large temporary file may go, the best first. /tmp often is memory.
func (p *process) scratchFolders() []string {
	if p.lookup != nil {
		if dir, _ := p.lookup("TMPDIR"); dir != "" {
			return []string{dir}
		}
	}
	return []string{"/var/tmp", os.TempDir()}
}

// begin makes room for tensors, which are the same each time.
func (w *wholeCopy) begin(tensors []checkpoint.Tensor, folders []string) {
	if w.offsets == nil {
		const line = 64
		bytes := 0
		w.offsets = make(map[string]int, len(tensors))
		for _, t := range tensors {
			w.offsets[t.Name] = bytes
			bytes += (int(size(Tensor(t))) + line - 1) &^ (line - 1)
		}
		for _, dir := range folders {
			if w.file == nil {
				w.file, w.memory = mapScratch(dir, bytes)
			}
		}
		if w.file == nil {
			w.memory = kernels.Of(make([]int64, bytes/8)).Bytes
		}
	}
	w.places, w.err = w.places[:0], nil
	for _, t := range tensors {
		w.places = append(w.places, w.offsets[t.Name])
	}
}

// write sets bytes of the i-th tensor. It writes to the file and not to its mapping: so a full disk is
// an error and no signal, and the pages don't count as the process's.
func (w *wholeCopy) write(i, at int, data []byte) {
	switch {
	case w.file == nil:
		copy(w.memory[w.places[i]+at:], data)
	case w.err == nil:
		if _, err := w.file.WriteAt(data, int64(w.places[i]+at)); err != nil {
			w.err = &checkpoint.IOError{What: "the whole model in the folder for temporary files (TMPDIR)", Bytes: int64(len(w.memory)), Err: cmp.Or(errors.Unwrap(err), err)}
		}
	}
}

// end gives the tensors their memory; nil where they were not written.
func (w *wholeCopy) end(tensors []checkpoint.Tensor) []checkpoint.Tensor {
	if w.err != nil {
		return nil
	}
	for i, t := range tensors {
		n := int(size(Tensor(t)))
		tensors[i].Data.Bytes = w.memory[w.places[i]:][:n:n]
	}
	return tensors
}
