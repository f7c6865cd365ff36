package generate

import "sync"

// A threadPool runs the numbered tasks (parts) of a computation on a fixed set of goroutines. A single goroutine
// submits the work, and itself acts as thread 0.
type threadPool struct {
	helpers int
	job     func(part, thread int)
	parts   chan int
	undone  sync.WaitGroup
	running sync.WaitGroup
}

func newThreadPool(threads int) *threadPool {
	t := &threadPool{helpers: threads - 1, parts: make(chan int, 1024)}
	for i := range t.helpers {
		t.running.Go(func() {
			for part := range t.parts {
				t.do(part, i+1)
			}
		})
	}
	return t
}

func (t *threadPool) do(part, thread int) {
	t.job(part, thread)
	t.undone.Done()
}

// each calls job in parallel for every task number in [0, parts) and waits for all calls to return. The caller runs
// the tasks that no other thread has started, so a thread that gets no CPU time does not delay the job.
func (t *threadPool) each(parts int, job func(part, thread int)) {
	if t.helpers == 0 || parts < 2 {
		for part := range parts {
			job(part, 0)
		}
		return
	}
	t.job = job
	t.undone.Add(parts)
	for part := 1; part < parts; part++ {
		t.parts <- part
	}
	t.do(0, 0)
	for {
		select {
		case part := <-t.parts:
			t.do(part, 0)
		default:
			t.undone.Wait()
			return
		}
	}
}

func (t *threadPool) close() {
	close(t.parts)
	t.running.Wait()
}
