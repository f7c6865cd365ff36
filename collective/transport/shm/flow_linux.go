package shm

import (
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/tcp"
)

// Wait blocks until a flow in w may be able to make progress. w may mix shared-memory and TCP lanes.
func (m *Mesh) Wait(w *transport.Waiting) error {
	var near localWaits
	near.find(w)
	switch {
	case near.n == 0:
		return m.inner.Wait(w)
	case near.n == 1 && len(w.Out)+len(w.In) == 1:
		return m.await(near.calls[0], near.waits[0])
	}
	near.occupy(true)
	defer near.occupy(false)
	switch {
	case m.ended.Load():
		return m.inner.Err()
	case near.over():
		return nil
	case near.n == len(w.Out)+len(w.In):
		return m.waitLocal(w, &near)
	}
	if again, err := m.inner.Again(w); again || err != nil {
		return err
	}
	return m.sleep(w, &near)
}

// waitLocal waits for several shared-memory lanes, spinning before it sleeps.
func (m *Mesh) waitLocal(w *transport.Waiting, near *localWaits) error {
	var start time.Time
	for i := 1; m.idle(i, &start); i++ {
		switch {
		case near.over():
			return nil
		case m.ended.Load():
			return m.inner.Err()
		}
	}
	return m.sleep(w, near)
}

// sleep blocks until a flow in w may be able to make progress. It polls the TCP lanes together with a wakeup pipe
// (see bell), to which the peers of the shared-memory lanes write.
func (m *Mesh) sleep(w *transport.Waiting, near *localWaits) error {
	bell, err := m.fabric.bells.get(near.lanes[0].number)
	if err != nil {
		return m.inner.Fail(err)
	}
	var gone *localPeer
	for i, wait := range near.waits[:near.n] {
		if gone == nil && m.gone(wait.from) {
			gone = wait.from
		}
		near.lanes[i].ours.bell.Store(uint64(bell.writeFD))
		wait.sleep.Store(atBell)
	}
	switch {
	case near.over():
		return nil
	case gone != nil:
		return m.departed(gone)
	case m.ended.Load():
		return m.inner.Err()
	}
	err = m.inner.Sleep(w, tcp.Bell{Descriptor: bell.readFD, Limit: m.fabric.c.Nap})
	bell.drain()
	for _, wait := range near.waits[:near.n] {
		wait.sleep.CompareAndSwap(atBell, awake)
	}
	return err
}

// localWaits holds those connections of a transport.Waiting that go through shared memory, each with the condition
// that the caller is waiting for.
type localWaits struct {
	lanes [2 * transport.MaxFlows]*lane
	calls [2 * transport.MaxFlows]*call
	waits [2 * transport.MaxFlows]wait
	n     int
}

func (b *localWaits) find(w *transport.Waiting) {
	for _, f := range w.Out {
		if l, ok := f.(*lane); ok {
			b.lanes[b.n], b.calls[b.n], b.waits[b.n] = l, &l.sending, l.forRoom()
			b.n++
		}
	}
	for _, f := range w.In {
		if l, ok := f.(*lane); ok {
			b.lanes[b.n], b.calls[b.n], b.waits[b.n] = l, &l.receiving, l.forData()
			b.n++
		}
	}
}

// occupy records, for each connection in b, whether the waiting goroutine is accessing its shared memory. The
// memory is not unmapped while busy is true.
func (b *localWaits) occupy(busy bool) {
	for _, c := range b.calls[:b.n] {
		c.busy.Store(busy)
	}
}

// over reports whether any of the shared-memory lanes in b has the data or the buffer space that it is waiting for.
func (b *localWaits) over() bool {
	for i := range b.waits[:b.n] {
		if b.waits[i].over() {
			return true
		}
	}
	return false
}
