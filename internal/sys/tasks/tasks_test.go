package tasks

import (
	"errors"
	"slices"
	"sync"
	"testing"
)

func TestEachTaskRunsOnce(t *testing.T) {
	for _, c := range []struct{ n, threads int }{{0, 2}, {1, 0}, {2, 5}, {1000, 1}, {1000, 3}} {
		runs := make([]int, c.n)
		err := Run(c.n, c.threads, func(task, _ int) { runs[task]++ }, func() error { return nil })
		if err != nil || slices.ContainsFunc(runs, func(n int) bool { return n != 1 }) {
			t.Errorf("%d tasks on %d threads ran %v times (error: %v)", c.n, c.threads, runs, err)
		}
	}
}

// Every task waits for all others, so each needs a thread of its own.
func TestThreadsHaveDifferentNumbersAndOnlyTheCallerChecks(t *testing.T) {
	var all sync.WaitGroup
	all.Add(3)
	threads, checks := make([]int, 3), 0
	err := Run(3, 3, func(task, thread int) {
		threads[task] = thread
		all.Done()
		all.Wait()
	}, func() error {
		checks++
		return nil
	})
	if slices.Sort(threads); err != nil || !slices.Equal(threads, []int{0, 1, 2}) || checks != 1 {
		t.Errorf("threads %v and %d checks (error: %v), want threads 0 to 2 and 1 check", threads, checks, err)
	}
}

func TestAFailedCheckStopsTheTasks(t *testing.T) {
	lost, runs := errors.New("lost"), 0
	if err := Run(5, 1, func(_, _ int) { runs++ }, func() error { return lost }); err != lost || runs != 1 {
		t.Errorf("%d tasks ran and the error is %v, want 1 and %v", runs, err, lost)
	}
}
