package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// An ending is a way in which a job ends early.
type ending struct {
	name string
	// end starts a job and ends it early. It returns false if the job finished first.
	end        func(*ended) bool
	killsRank  bool // requires other ranks to hold the killed rank's state
	losesSteps bool // loses the steps since the last periodic checkpoint
}

// endings are chosen round-robin by seed.
var endings = []ending{
	{name: "SIGTERM", end: bySignal(syscall.SIGTERM, 1)},
	{name: "SIGHUP, repeated", end: bySignal(syscall.SIGHUP, 4)},
	{name: "restarts used up", end: byFault("kill", "exit", "panic"), killsRank: true},
	{name: "an error after the last step", end: byFault("error-after")},
	{name: "a signal while a rank is replaced", end: (*ended).signalInReplacement, killsRank: true},
	{name: "kill -9 of everything", end: (*ended).killAll, losesSteps: true},
	{name: "a signal during Evaluate", end: (*ended).signalInEvaluate},
	{name: "SIGINT", end: bySignal(syscall.SIGINT, 1)},
	{name: "SIGHUP", end: bySignal(syscall.SIGHUP, 1)},
	{name: "SIGTERM, repeated", end: bySignal(syscall.SIGTERM, 4)},
	{name: "SIGINT, twice", end: bySignal(syscall.SIGINT, 2)},
	{name: "a signal to the process group", end: (*ended).signalGroup},
	{name: "SIGTERM to every process", end: (*ended).signalAll},
	{name: "gorun stop", end: (*ended).stop},
	{name: "a replacement misses --start-timeout", end: (*ended).missStartTimeout, killsRank: true},
	{name: "an error in the loop", end: byFault("error")},
	{name: "a refused export", end: byFault("export")},
	{name: "the last save fails", end: (*ended).failLastSave, losesSteps: true},
}

// begin starts a job whose steps are slow enough to interrupt it. Most jobs save periodic checkpoints.
func (e *ended) begin(flags []string, args ...string) {
	every := []string{"--checkpoint-every", []string{"0", "7", "25"}[e.random.IntN(3)]}
	e.launch(append(every, flags...), append(args, "--each", (10*time.Millisecond*e.slowness).String())...)
}

// when waits for a condition, and reports whether it held before the job exited.
func (e *ended) when(what string, seen func() bool) bool {
	e.Helper()
	e.await(what, func() bool { return e.isOver() || seen() })
	return !e.isOver()
}

func (e *ended) isOver() bool {
	select {
	case <-e.gone:
		return true
	default:
		return false
	}
}

// moment waits for the randomly chosen step at which the job is to be ended.
func (e *ended) moment() bool {
	e.Helper()
	return e.when("the moment", func() bool { return e.stepsDone() >= e.at }) && e.pause(10*time.Millisecond)
}

// pause sleeps for a random time, and reports whether the job is still running.
func (e *ended) pause(most time.Duration) bool {
	select {
	case <-time.After(time.Duration(e.random.Int64N(int64(most)))):
		return true
	case <-e.gone:
		return false
	}
}

// inTime waits for the job to exit, and reports whether it did so before the last step.
func (e *ended) inTime() bool {
	e.wait()
	return e.stepsDone() < endedSteps
}

// send signals a process, or a process group if pid is negative, and records gorun's expected exit status.
func (e *ended) send(pid int, what syscall.Signal) {
	e.status = control.StatusTemporary
	if what == syscall.SIGINT {
		e.status = 128 + int(what)
	}
	if e.isOver() {
		return
	}
	if err := syscall.Kill(pid, what); err != nil && !errors.Is(err, syscall.ESRCH) {
		e.Fatalf("%v to %d: %v", what, pid, err)
	}
}

func (e *ended) anySignal() syscall.Signal {
	return []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP}[e.random.IntN(3)]
}

// bySignal signals gorun several times. One job in five gets the first signal while it starts.
func bySignal(what syscall.Signal, times int) func(*ended) bool {
	return func(e *ended) bool {
		e.begin(nil)
		if early := e.random.IntN(5) == 0; early && !e.pause(300*time.Millisecond) || !early && !e.moment() {
			return false
		}
		for range times {
			e.send(e.job.Process.Pid, what)
			e.pause(30 * time.Millisecond)
		}
		return e.inTime()
	}
}

func (e *ended) signalGroup() bool {
	e.begin(nil)
	if !e.moment() {
		return false
	}
	e.send(-e.job.Process.Pid, e.anySignal())
	return e.inTime()
}

// signalAll signals every process of the job in random order, as a scheduler does.
func (e *ended) signalAll() bool {
	e.begin(nil)
	if !e.moment() {
		return false
	}
	all := append(e.living(), e.job.Process.Pid)
	for _, i := range e.random.Perm(len(all)) {
		e.send(all[i], syscall.SIGTERM)
	}
	return e.inTime()
}

func (e *ended) stop() bool {
	e.begin(nil)
	if !e.moment() {
		return false
	}
	jobs, err := steer.FindHere(e.lists[0])
	if err != nil || len(jobs) != 1 {
		return false
	}
	stop := exec.Command(e.gorun, "stop", jobs[0].Job)
	stop.Env, e.status = e.env, control.StatusTemporary
	out, err := stop.CombinedOutput()
	inTime := e.inTime()
	if inTime && err != nil {
		e.Errorf("gorun stop: %v: %s", err, out)
	}
	return inTime
}

// signalInEvaluate signals gorun in an evaluation that is either short or far longer than the grace period.
func (e *ended) signalInEvaluate() bool {
	tested := []string{"500", "1000000"}[e.random.IntN(2)]
	e.begin(nil, "--fault", "evaluate", "--at", strconv.Itoa(e.at), "--tested", tested, "--gate", e.file("evaluates"))
	if !e.when("the evaluation", func() bool { return fileExists(e.file("evaluates")) }) {
		return false
	}
	e.send(e.job.Process.Pid, e.anySignal())
	return e.inTime()
}

// loseRank kills a rank. If stuck is set, it returns once a replacement has started that never joins.
func (e *ended) loseRank(stuck bool, flags ...string) bool {
	e.begin(flags, "--stuck", e.file("stuck"))
	if !e.moment() {
		return false
	}
	if stuck {
		if err := os.WriteFile(e.file("stuck"), nil, 0o600); err != nil {
			e.Fatal(err)
		}
	}
	ranks := e.living()
	if len(ranks) < e.np {
		return false
	}
	e.signal(ranks[e.random.IntN(e.np)], syscall.SIGKILL)
	return e.when("the replacement", func() bool { return !fileExists(e.file("stuck")) })
}

func (e *ended) signalInReplacement() bool {
	if !e.loseRank(e.random.IntN(2) == 0) || !e.pause(100*time.Millisecond) {
		return false
	}
	e.send(e.job.Process.Pid, e.anySignal())
	return e.inTime()
}

func (e *ended) missStartTimeout() bool {
	return e.loseRank(true, "--restarts", "1", "--start-timeout", (2*time.Second*e.slowness).String()) && e.inTime()
}

// byFault makes a rank fail with one of the given faults every time it reaches the chosen step.
func byFault(faults ...string) func(*ended) bool {
	return func(e *ended) bool {
		e.begin([]string{"--restarts", strconv.Itoa(e.random.IntN(3))},
			"--fault", faults[e.random.IntN(len(faults))], "--always", "--at", strconv.Itoa(e.at), "--victim", strconv.Itoa(e.random.IntN(e.np)))
		return true
	}
}

func (e *ended) killAll() bool {
	e.begin(nil)
	if !e.moment() {
		return false
	}
	e.saved = e.newestCheckpoint()
	e.signal(e.job.Process.Pid, syscall.SIGSTOP) // keeps the launcher from reacting
	for _, pid := range e.living() {
		e.signal(pid, syscall.SIGKILL)
	}
	e.signal(e.job.Process.Pid, syscall.SIGKILL)
	return e.inTime()
}

// failLastSave replaces the checkpoint directory with a file, since root can write to any directory. The job then
// gets SIGTERM or trains to its end.
func (e *ended) failLastSave() bool {
	kept := filepath.Join(e.folder, "kept")
	lead := func(to string) {
		if err := errors.Join(os.Symlink(to, kept+".link"), os.Rename(kept+".link", e.checkpoints())); err != nil {
			e.Fatal(err)
		}
	}
	if err := errors.Join(os.Mkdir(kept, 0o700), os.WriteFile(kept+".file", nil, 0o600)); err != nil {
		e.Fatal(err)
	}
	lead(kept)
	e.begin(nil)
	if !e.moment() {
		return false
	}
	e.saved = e.newestCheckpoint()
	lead(kept + ".file")
	defer lead(kept)
	broken := e.stepsDone()
	if e.random.IntN(2) == 0 && e.when("a step that isn't saved", func() bool { return e.stepsDone() > broken+1 }) {
		e.send(e.job.Process.Pid, syscall.SIGTERM)
	}
	e.status = control.StatusCheckpoint
	e.wait()
	return broken < endedSteps-1
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
