package control

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/net/retry"
)

// dialed holds the results of one task's call to DialStep.
type dialed struct {
	bare *Bare
	seat Seat
	err  error
}

// stepOf returns a task for each command. The last one listens.
func stepOf(name string, on []int, commands ...string) []StepTask {
	tasks := make([]StepTask, len(commands))
	for i, c := range commands {
		tasks[i] = StepTask{Step: name, Index: i, Count: len(tasks), Command: c, Host: "127.0.0.1", Ports: on, Listens: i == len(tasks)-1}
	}
	return tasks
}

func dialAll(t *testing.T, within time.Duration, tasks []StepTask) []dialed {
	ctx, cancel := context.WithTimeoutCause(t.Context(), within, errors.New("no answer"))
	defer cancel()
	all := make([]dialed, len(tasks))
	var dialing sync.WaitGroup
	for i, task := range tasks {
		dialing.Go(func() {
			d := &all[i]
			if d.bare, d.seat, d.err = DialStep(ctx, task); d.bare != nil {
				t.Cleanup(func() { _ = d.bare.Close() })
			}
		})
	}
	dialing.Wait()
	return all
}

func freePorts(t *testing.T, n int) []int {
	t.Helper()
	free, err := ports.Free("127.0.0.1", n)
	if err != nil {
		t.Fatal(err)
	}
	return free
}

func TestTasksWithEqualCommandsFormAJob(t *testing.T) {
	all := dialAll(t, time.Minute, stepOf("7.0", freePorts(t, 1), "a", "b", "a", "c", "b"))
	for i, want := range []Seat{{Rank: 0, Size: 2}, {Rank: 0, Size: 2}, {Rank: 1, Size: 2}, {Rank: 0, Size: 1}, {Rank: 1, Size: 2}} {
		if d := all[i]; d.err != nil || d.seat.Rank != want.Rank || d.seat.Size != want.Size || d.seat.Jobs != 3 || (d.bare == nil) != (want.Size == 1) {
			t.Fatalf("task %d: %+v; want rank %d of %d in one of 3 jobs", i, d, want.Rank, want.Size)
		}
	}
	job := func(task int) string { return all[task].bare.Job() }
	if job(0) != job(2) || job(1) != job(4) || job(0) == job(1) {
		t.Errorf("tasks 0 and 2 are in jobs %s and %s, tasks 1 and 4 in %s and %s", job(0), job(2), job(1), job(4))
	}
}

// One step waits on the first port for a late task, while another step with the same ports starts.
func TestStepsOnOnePortDoNotMix(t *testing.T) {
	on := freePorts(t, 2)
	early := stepOf("7.0", on, "a", "a")
	waiting := make(chan []dialed, 1)
	go func() { waiting <- dialAll(t, time.Minute, early[1:]) }()
	for try := 1; ; try++ {
		if c, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: on[0]}); err == nil {
			_ = c.Close()
			break
		} else if try == 300 || retry.Sleep(t.Context(), backoff(try)) != nil {
			t.Fatal(err)
		}
	}
	other := dialAll(t, time.Minute, stepOf("7.1", on, "a", "a"))
	all := append(append(dialAll(t, time.Minute, early[:1]), <-waiting...), other...)
	for i, d := range all {
		if d.err != nil {
			t.Fatalf("task %d: %v", i, d.err)
		}
	}
	if all[0].bare.Job() != all[1].bare.Job() || all[2].bare.Job() != all[3].bare.Job() || all[0].bare.Job() == all[2].bare.Job() {
		t.Error("the steps' tasks are mixed")
	}
}

func TestRollCallSaysWhyItFails(t *testing.T) {
	for want, c := range map[string]struct {
		come   []int
		within time.Duration
	}{
		"no answer from tasks 0, 2":                     {[]int{1, 3}, 2 * time.Second},
		"no answer from the first task on 127.0.0.1 (":  {[]int{1}, 50 * time.Millisecond},
		"task 1 runs several training programs at once": {[]int{1, 1, 3}, 2 * time.Second},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			step := stepOf("7.0", freePorts(t, 1), "a", "a", "a", "a")
			var tasks []StepTask
			for _, i := range c.come {
				tasks = append(tasks, step[i])
			}
			all := dialAll(t, c.within, tasks)
			if err := all[0].err; err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("error %v, want %s", err, want)
			}
			for i, d := range all {
				if d.err == nil {
					t.Errorf("task %d has a seat", c.come[i])
				}
			}
		})
	}
}
