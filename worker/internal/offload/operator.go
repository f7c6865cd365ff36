package offload

import (
	"cmp"
	"errors"
	"runtime"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// apply uploads an operator's operands that are on the host, launches it, and downloads its result if the host
// needs it.
func (s *step) apply(c *program.Instruction, d op.Draw) error {
	free := s.staging
	place := func(t *program.Tensor) op.Place {
		if t.Place == program.Arena {
			return op.Place{Shape: t.Shape, At: s.arena(t.Offset)}
		}
		at := free
		free = free.At(align(t.Shape.Size()))
		return op.Place{Shape: t.Shape, At: at}
	}
	out := &s.program.Tensors[c.Out]
	l := &op.Launch{On: s.stream, Out: place(out), Saved: s.arena(c.Saved.Offset), Train: d.Train}
	for i, v := range c.In {
		t := &s.program.Tensors[v]
		if at, resident := s.mirror(s.host[t.Root]); resident {
			l.In = append(l.In, op.Place{Shape: t.Shape, At: at})
			continue
		}
		l.In = append(l.In, place(t))
		if t.Place == program.Arena {
			continue
		}
		if err := s.upload(l.In[i].At, kernels.Of(s.host[t.Root]).Bytes); err != nil {
			return err
		}
	}
	if err := s.launch(c.Op, l, d, free); err != nil {
		return err
	}
	if out.Place == program.External && s.host[out.Root] == nil { // a gradient that the caller has not bound
		s.host[out.Root] = make([]float32, out.Shape.Size())
	}
	if to := s.host[out.Root]; to != nil {
		return s.download(to, l.Out.At)
	}
	return nil
}

// launch enqueues an operator, and performs its all-reduce if it has one. free is the unused staging memory.
func (m *memory) launch(o op.Op, l *op.Launch, d op.Draw, free cuda.Pointer) error {
	switch o := o.(type) {
	case op.Leave:
		return m.allReduce(l.Out.At, l.In[0].At, l.Out.Shape.Size(), d.SumParts)
	case op.CrossEntropyPart:
		return m.crossEntropy(o, l, d, free)
	case op.AllSum:
		if d.Train && d.Sum != nil {
			return m.allReduce(l.Out.At, l.In[0].At, l.Out.Shape.Size(), d.Sum)
		}
	case op.Keyed:
		l.Keys = free
		if d.Train {
			keys := kernels.Of(make([]int64, l.Out.Shape[0]))
			o.Keys(d, unsafe.Slice((*uint64)(unsafe.Pointer(&keys.Bytes[0])), keys.Len()))
			if err := m.upload(free, keys.Bytes); err != nil {
				return err
			}
		}
	}
	return o.(op.Launcher).Launch(l)
}

// recordsSize returns the number of values that the shards of a cross-entropy all-reduce.
func recordsSize(o op.CrossEntropyPart, labels op.Shape) int { return labels.Size() * (2*o.Parts + 1) }

func (m *memory) crossEntropy(o op.CrossEntropyPart, l *op.Launch, d op.Draw, records cuda.Pointer) error {
	logits, labels := l.In[0], l.In[1]
	rows, classes := logits.Shape[0], logits.Shape[len(logits.Shape)-1]
	loss := cuda.ShardedCrossEntropy{
		Logits:  cuda.Logits{Rows: rows, Positions: labels.Shape.Size() / rows, Classes: classes},
		Classes: cuda.Shard{From: o.From, Total: o.Classes}, Part: o.Part, Parts: o.Parts, Labels: labels.At, Saved: l.Saved,
	}
	if err := loss.Contribute(m.stream, records, logits.At); err != nil {
		return err
	}
	if err := m.allReduce(records, records, recordsSize(o, labels.Shape), d.SumParts); err != nil {
		return err
	}
	return loss.Join(m.stream, l.Out.At, records)
}

// allReduce sums n values over ranks in host memory, so that no kernel ever waits for a rank that may have died.
func (m *memory) allReduce(dst, src cuda.Pointer, n int, sum func([]float32) error) error {
	if sum == nil {
		return errors.New("the tensor-parallel shard is not connected to the others: use it inside worker.Run, on all ranks")
	}
	if err := m.fetch(src, n); err != nil {
		return err
	}
	if err := sum(m.transit); err != nil {
		return err
	}
	return m.upload(dst, kernels.Of(m.transit).Bytes)
}

// fetch downloads n values to m.transit.
func (m *memory) fetch(src cuda.Pointer, n int) error {
	m.transit = slices.Grow(m.transit[:0], n)[:n]
	return m.download(m.transit, src)
}

// upload copies src to the GPU and waits, because the caller may free a gathered parameter after its instruction.
func (m *memory) upload(dst cuda.Pointer, src []byte) error {
	defer runtime.KeepAlive(src)
	return cmp.Or(m.stream.Upload(dst, src), m.stream.Synchronize())
}

func (m *memory) download(dst []float32, src cuda.Pointer) error {
	return cmp.Or(m.stream.Download(kernels.Of(dst).Bytes, src), m.stream.Synchronize())
}
