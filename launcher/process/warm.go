package process

import (
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A warm process is a Python interpreter that has imported a script's libraries, and waits to run the script as the
// next process of one rank (see python/gorun/_standby/restart.py). It has the descriptors of a rank, and two more:
//
//	4  The agent writes the late variables, separated by NUL, and closes the pipe. The process then runs the script.
//	5  The process writes one byte once it is certain that it can run the script.
//
// Nothing reads its output until it becomes a rank.
type warm struct {
	*process
	spec   Spec // how it was started, without the late variables
	output []*os.File
	orders *os.File
	ready  *os.File
}

// warmProgram is the Python code of a warm process. If the interpreter lacks gorun's package, the code fails, and
// nothing runs the script. The code defines no names, because the script later runs in the same __main__. It removes
// the working directory from sys.path, so that none of the user's modules is imported in place of a library.
const warmProgram = `__import__("sys").path[:] = filter(None, __import__("sys").path); ` +
	`__import__("gorun._standby.restart", fromlist=["main"]).main()`

// lateVariables are the environment variables that differ between two starts of a rank.
var lateVariables = []string{"GORUN_MEMBER", "GORUN_TORCH_PORT", "MASTER_PORT", "TF_CONFIG", "TORCHELASTIC_RESTART_COUNT"}

// A warmPool holds an agent's warm processes.
type warmPool struct {
	mu     sync.Mutex
	byRank map[int]*warm
	ended  bool // no more are started
}

// splitLate returns o without the late variables, and those variables.
func splitLate(o Spec) (early Spec, late []string) {
	early = o
	early.Env = nil
	for _, kv := range o.Env {
		if name, _, _ := strings.Cut(kv, "="); slices.Contains(lateVariables, name) {
			late = append(late, kv)
		} else {
			early.Env = append(early.Env, kv)
		}
	}
	return early, late
}

// keepWarm starts a warm process for the next start of a rank, once that rank has finished starting. It returns when
// the warm process has exited. Failures are not reported, because they only make the next start a cold one.
func (a *Agent) keepWarm(o Spec, rank *process) {
	early, _ := splitLate(o)
	command, ok := runningInstead(early, warmProgram, strings.Join(lateVariables, ","))
	if !ok || !rank.awaitSteadyMemory() {
		return
	}
	w := a.startWarm(early, command)
	if w == nil {
		return
	}
	w.wait()
	a.warm.mu.Lock()
	defer a.warm.mu.Unlock()
	if a.warm.byRank[o.Rank] == w {
		a.ending(w.process) // claims an OOM kill, which would otherwise be attributed to a rank
		a.discard(w)
	}
}

// startWarm runs command as the warm process for o. It returns nil if that fails or none is wanted.
func (a *Agent) startWarm(o, command Spec) *warm {
	a.warm.mu.Lock()
	defer a.warm.mu.Unlock()
	if a.warm.ended || a.warm.byRank[o.Rank] != nil {
		return nil
	}
	readsOrders, orders, err := os.Pipe()
	if err != nil {
		return nil
	}
	defer closeAll(readsOrders)
	ready, writesReady, err := os.Pipe()
	if err != nil {
		closeAll(orders)
		return nil
	}
	defer closeAll(writesReady)
	p, output, err := a.fork(command, readsOrders, writesReady)
	if err != nil {
		closeAll(orders, ready)
		return nil
	}
	raiseOOMScore(p.cmd.Process.Pid, warmOOMScoreAdj)
	w := &warm{process: p, spec: o, output: output, orders: orders, ready: ready}
	a.warm.byRank[o.Rank] = w
	return w
}

// wake makes the rank's warm process run the script, and returns the process and its output pipes. It returns nil if
// there is no such process, or if it isn't equivalent to a new process for o.
func (a *Agent) wake(o Spec) (*process, []*os.File) {
	a.warm.mu.Lock()
	defer a.warm.mu.Unlock()
	w := a.warm.byRank[o.Rank]
	if w == nil {
		return nil, nil
	}
	early, late := splitLate(o)
	if !w.matches(early) || !w.isReady() {
		a.discard(w)
		return nil, nil
	}
	if _, err := w.orders.WriteString(strings.Join(late, "\x00")); err != nil { // it has just died
		a.discard(w)
		return nil, nil
	}
	delete(a.warm.byRank, o.Rank)
	closeAll(w.orders, w.ready)
	raiseOOMScore(w.cmd.Process.Pid, rankOOMScoreAdj)
	w.oomKills, _ = a.memory.Kills()
	return w.process, w.output
}

func (w *warm) matches(o Spec) bool {
	was := w.spec
	return o.Warm && o.Path == was.Path && o.Held == was.Held && o.Dir == was.Dir && o.Stdin == was.Stdin &&
		slices.Equal(o.Args, was.Args) && slices.Equal(slices.Sorted(slices.Values(o.Env)), slices.Sorted(slices.Values(was.Env)))
}

// isReady reports whether the process has written its byte. It doesn't wait.
func (w *warm) isReady() bool {
	raw, err := w.ready.SyscallConn()
	n := 0
	if err == nil {
		err = raw.Read(func(fd uintptr) bool {
			n, _ = syscall.Read(int(fd), make([]byte, 1)) // os.Pipe is non-blocking
			return true
		})
	}
	return err == nil && n == 1
}

// discard kills a warm process and forgets it. It is called with a.warm.mu held.
func (a *Agent) discard(w *warm) {
	delete(a.warm.byRank, w.spec.Rank)
	w.signal(syscall.SIGKILL)
	closeAll(w.orders, w.ready)
	closeAll(w.output...)
}

// EndWarm kills the agent's warm processes (see [Spec.Warm]). The agent starts no more of them.
func (a *Agent) EndWarm() {
	a.warm.mu.Lock()
	defer a.warm.mu.Unlock()
	a.warm.ended = true
	for _, w := range a.warm.byRank {
		a.discard(w)
	}
}

const (
	steadyFor    = time.Second      // how long a rank's memory must not have grown by 1 %
	steadyWithin = 30 * time.Second // limit on the wait for that
)

// awaitSteadyMemory waits until the process's resident memory has stopped growing, which suggests that it has loaded
// its libraries and its model. It returns false if the process exits first.
//
// A warm process waits for this so that it doesn't compete with the job's start. A low priority would not do, because
// an unprivileged process can't raise its priority again.
func (p *process) awaitSteadyMemory() bool {
	tick := time.NewTicker(steadyFor)
	defer tick.Stop()
	before := 0
	for range steadyWithin / steadyFor {
		select {
		case <-tick.C:
		case <-p.exited:
			return false
		}
		now := residentPages(p.cmd.Process.Pid)
		if now <= before+before/100 {
			break
		}
		before = now
	}
	return true
}
