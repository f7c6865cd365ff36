package generate

import "sync"

// team shares the parts of a job among threads. One goroutine gives it jobs, and is thread 0.
type team struct {
	helpers int
	job     func(part, thread int)
	parts   chan int
	undone  sync.WaitGroup
	running sync.WaitGroup
}

func newTeam(threads int) *team {
	t := &team{helpers: threads - 1, parts: make(chan int, 1024)}
	for i := range t.helpers {
		t.running.Go(func() {
			for part := range t.parts {
				t.do(part, i+1)
			}
		})
	}
	return t
}

func (t *team) do(part, thread int) {
	t.job(part, thread)
	t.undone.Done()
}

// each returns when job has been called for all parts. The caller takes those that no other thread has
// begun, so a thread that gets no processor holds up nothing.
func (t *team) each(parts int, job func(part, thread int)) {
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

func (t *team) close() {
	close(t.parts)
	t.running.Wait()
}
