package shardstore

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// collectWindow is the number of bytes of a full tensor that rank 0 assembles at a time.
const collectWindow = 1 << 20

// Gather assembles a version of the model's full tensors on rank 0. There it returns the tensors, or nil if they could
// not be stored (see Gathered.Err). It is collective.
func (c *Catalog) Gather(v Version, into *Gathered) (whole []checkpoint.Tensor, err error) {
	rank := c.comm.Rank()
	var from []catalogEntry
	senders := []int{0}
	for _, t := range c.tensors {
		if !t.weight {
			continue
		}
		i, ok := c.index[v.Prefix()+t.Name]
		if !ok { // a buffer that the program sets has only one version
			i = c.index[t.Name]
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
	if senders = slices.Compact(senders); !slices.Contains(senders, rank) {
		return nil, nil
	}
	x := collector{comm: c.comm, activity: c.activity, into: into, own: map[string]checkpoint.Part{}}
	if len(senders) < c.comm.Size() {
		if x.comm, err = c.comm.Sub(senders); err != nil {
			return nil, err
		}
		defer func() { err = cmp.Or(err, x.comm.Close()) }()
	}
	for _, p := range c.own {
		x.own[p.Name] = p
	}
	if rank == 0 {
		into.begin(whole)
	}
	for i, t := range from {
		cuts := make([]*cut.Cut, len(senders))
		for k, g := range t.groups {
			at, _ := slices.BinarySearch(senders, c.groups[g][0])
			cuts[at] = &t.cuts[k]
		}
		if err := x.tensor(i, t.Tensor, cuts); err != nil {
			return nil, fmt.Errorf("%s: %w", t.Name, err)
		}
	}
	if rank != 0 {
		return nil, nil
	}
	return into.end(whole), nil
}

// A collector gathers the shards of a partitioned model's tensors on the first rank of its communicator, which
// assembles the full tensors.
type collector struct {
	comm             *collective.Comm
	activity         *steptime.Activity
	own              map[string]checkpoint.Part
	into             *Gathered
	received, window []byte
}

// tensor gathers the shards of t, and stores the full tensor as the i-th tensor of x.into. Rank r sends the shard
// cuts[r], or nothing if that is nil.
func (x *collector) tensor(i int, t checkpoint.Tensor, cuts []*cut.Cut) error {
	rank, width := x.comm.Rank(), t.Data.Type.Size()
	if rank == 0 && x.window == nil {
		x.received, x.window = make([]byte, collectWindow), make([]byte, collectWindow)
	}
	sent, coming := make([]int, len(cuts)), make([]int, len(cuts))
	for at, all := 0, int(Size(tensor.Tensor(t)))/width; at < all; at += collectWindow / width {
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
		x.activity.Set(steptime.Waits)
		if err := x.comm.AllToAllV(kernels.Of(received), coming, kernels.Of(own), sent); err != nil {
			return err
		}
		if rank != 0 {
			continue
		}
		x.activity.Set(steptime.Saves)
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

// A Gathered stores full tensors in an unlinked memory-mapped file. The tensors occupy RAM only while they are
// read, and the OS can reclaim that RAM. Every gather reuses the same mapping. The mapping is never unmapped,
// because the program may keep references to it.
type Gathered struct {
	// Dirs lists directories for the file, in order of preference.
	Dirs []string

	file    *os.File // nil if no file could be mapped; memory is then on the heap
	memory  []byte
	offsets map[string]int // by name, because the tensor order varies between generations
	places  []int          // offsets of the tensors being written
	err     error          // write error; gathering continues, since the program may not need the result
}

// Err returns the error that kept the last Gather from storing its result.
func (w *Gathered) Err() error { return w.err }

// begin prepares w to receive the given tensors, which must be the same set in every call. The first call creates
// the backing file in the first usable directory.
func (w *Gathered) begin(tensors []checkpoint.Tensor) {
	if w.offsets == nil {
		const line = 64
		bytes := 0
		w.offsets = make(map[string]int, len(tensors))
		for _, t := range tensors {
			w.offsets[t.Name] = bytes
			bytes += (int(Size(tensor.Tensor(t))) + line - 1) &^ (line - 1)
		}
		for _, dir := range w.Dirs {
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

// write stores data at an offset in the i-th tensor. It writes to the backing file rather than through the memory
// mapping. A full disk then causes an error instead of a signal, and the pages don't count toward the process's
// memory use.
func (w *Gathered) write(i, at int, data []byte) {
	switch {
	case w.file == nil:
		copy(w.memory[w.places[i]+at:], data)
	case w.err == nil:
		if _, err := w.file.WriteAt(data, int64(w.places[i]+at)); err != nil {
			w.err = &checkpoint.IOError{
				What:  "the full model in the temporary directory (TMPDIR)",
				Bytes: int64(len(w.memory)), Err: cmp.Or(errors.Unwrap(err), err),
			}
		}
	}
}

// end finishes a gather. It sets each tensor's Data to the bytes that w stores for it, and returns the tensors. It
// returns nil if writing the data failed.
func (w *Gathered) end(tensors []checkpoint.Tensor) []checkpoint.Tensor {
	if w.err != nil {
		return nil
	}
	for i, t := range tensors {
		n := int(Size(tensor.Tensor(t)))
		tensors[i].Data.Bytes = w.memory[w.places[i]:][:n:n]
	}
	return tensors
}
