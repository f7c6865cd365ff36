// Package process starts, signals and reaps the ranks of this host, and reads what they write.
package process

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/cgroup"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// Spec is what an agent needs to start one candidate.
type Spec struct {
	Member string
	Host   string
	Rank   int    // to label its output with
	Path   string // of the program
	Held   string // what is executed where another program is at path by now; else ""
	Args   []string
	Env    []string // on another host, beside what its agent and the task have
	Dir    string   // to run in; "" for the agent's own
	Task   string   // for another host, digest of the control.Task, which has the rest
	Stdin  *os.File // nil for empty input
}

// Emitter takes whole lines of a rank: as it wrote them, and with its number in front. It
// returns when both may be used again. A line that the rank is still drawing comes without what it
// wrote, which is nil then.
type Emitter func(stderr bool, rank int, raw, prefixed []byte)

// drainAfterExit bounds how long output is read after a process group is gone: only a
// process that has left the group can still hold the pipe.
const drainAfterExit = time.Second

// Agent starts the candidates of one host, watches them, and ends them. It is told by
// orders and tells by events, so that it can be a process of its own on another host.
//
// A candidate leads a process group, which is killed as a whole when the candidate has
// ended. It gets SIGKILL from the kernel when the launcher is gone, however that came. What
// it has started itself doesn't get that: workers notice that the control plane is gone.
type Agent struct {
	secret []byte
	emit   Emitter
	tell   func(job.Event)
	adopts bool // all children of this process are the agent's
	memory *cgroup.Memory

	forks   chan func() // run by one thread, which lives as long as the agent
	forking sync.WaitGroup
	running sync.WaitGroup
	reaping sync.WaitGroup
	reaped  chan struct{} // closed when nothing is left to be reaped

	mu    sync.Mutex
	procs map[string]*process
	guard *guard // while they are paused; else nil
}

// process is one candidate's process.
type process struct {
	cmd   *exec.Cmd
	label atomic.Int32
	mu    sync.Mutex
	gone  bool // reaped: its number may be another process's

	interactive bool // it reads from a terminal

	starved int64       // of its memory group, how many had been killed before it
	killed  atomic.Bool // by the agent
}

// NewAgent gives each candidate the secret, its output to emit, and tells of their ends.
func NewAgent(secret []byte, emit Emitter, tell func(job.Event)) *Agent {
	a := &Agent{secret: secret, emit: emit, tell: tell, memory: cgroup.OwnMemory(), forks: make(chan func()), reaped: make(chan struct{}), procs: map[string]*process{}}
	a.forking.Go(func() {
		// The kernel sends the parent-death signal when the thread that forked ends, not the
		// process. This one forks all candidates and ends after the last of them.
		runtime.LockOSThread()
		for f := range a.forks {
			f()
		}
	})
	return a
}

// Adopt has the agent look after what its candidates leave behind, where that is possible. All
// children of this process are the agent's from then on.
func (a *Agent) Adopt() {
	if a.adopts = adoptOrphans() == nil; a.adopts { // else what leaves its group is on its own
		a.reaping.Go(func() { a.reapOrphans(a.reaped) })
	}
}

// Start starts a candidate. How it ends is told by Exited and then Drained.
func (a *Agent) Start(o Spec) (pid int, err error) {
	p, pipes, err := a.fork(o)
	if err != nil {
		return 0, err
	}
	a.mu.Lock()
	a.procs[o.Member] = p
	if a.guard != nil {
		p.signal(syscall.SIGSTOP)
	}
	a.mu.Unlock()

	w := &Tailer{}
	streams := []*Stream{
		{Label: &p.label, Emit: func(rank int, raw, prefixed []byte) { a.emit(false, rank, raw, prefixed) }},
		{Label: &p.label, Emit: func(rank int, raw, prefixed []byte) { a.emit(true, rank, raw, prefixed) }, Watch: w, NoDump: slices.Contains(o.Env, "GOTRACEBACK=none")},
	}
	var reading sync.WaitGroup
	for i, s := range streams {
		s.prompts = p.interactive
		reading.Go(func() { s.copy(pipes[i]) })
	}
	read := make(chan struct{})
	a.running.Go(func() {
		reading.Wait()
		close(read)
	})
	a.running.Go(func() {
		stopWatching := a.watchFrozen(o.Member, p.cmd.Process.Pid)
		p.reap()
		stopWatching()
		end := a.ending(p)
		end.LostPeer = lostPeer(end, w, read)
		a.tell(job.Exited{Member: o.Member, End: end})
		p.awaitGroup()
		for _, r := range pipes {
			_ = r.SetReadDeadline(time.Now().Add(drainAfterExit)) // pipes support deadlines
		}
		<-read
		for _, r := range pipes {
			_ = r.Close() // only read from
		}
		a.mu.Lock()
		delete(a.procs, o.Member)
		a.mu.Unlock()
		a.tell(job.Drained{Member: o.Member, Tail: w.Tail()})
	})
	return p.cmd.Process.Pid, nil
}

// fork starts the process and returns the ends of its outputs that are read.
func (a *Agent) fork(o Spec) (*process, []*os.File, error) {
	var mine, theirs []*os.File
	closeAll := func(files []*os.File) {
		for _, f := range files {
			_ = f.Close() // nothing was written that could be lost
		}
	}
	for range 3 { // standard output, standard error, secret
		r, w, err := os.Pipe()
		if err != nil {
			closeAll(append(mine, theirs...))
			return nil, nil, fmt.Errorf("pipe: %w: raise ulimit -n or lower -np", err)
		}
		mine, theirs = append(mine, r), append(theirs, w)
	}
	mine[2], theirs[2] = theirs[2], mine[2] // the secret flows the other way
	defer func() { closeAll(theirs) }()

	cmd := exec.Command(o.Path, o.Args...)
	if o.Held != "" {
		cmd.Path = o.Held // it is called as before
	}
	cmd.Env, cmd.Dir = append(withDefaults(o.Env), control.SecretPipeVariable+"="+control.PipeID(int(theirs[2].Fd()))), o.Dir
	cmd.Stdout, cmd.Stderr = theirs[0], theirs[1]
	cmd.ExtraFiles = []*os.File{theirs[2]}
	cmd.SysProcAttr = GroupOfItsOwn()
	p := &process{cmd: cmd, interactive: connectInput(cmd, o.Stdin)}
	p.starved, _ = a.memory.Kills()
	p.label.Store(int32(o.Rank))

	started := make(chan error, 1)
	a.forks <- func() { started <- cmd.Start() }
	if err := <-started; err != nil {
		closeAll(mine)
		return nil, nil, unstarted(cmd.Path, o.Path, o.Dir, TooLong(err, cmd.Args, cmd.Env, stackLimit()))
	}
	offer(cmd.Process.Pid)
	_, err := mine[2].Write(a.secret) // fits into the pipe: never waits
	if bad := mine[2].Close(); err == nil {
		err = bad
	}
	_ = err // the candidate is gone already, or says what it misses
	return p, mine[:2], nil
}

// Signal sends s to the candidate's process group. One that has ended is left alone.
func (a *Agent) Signal(member string, s syscall.Signal) {
	a.mu.Lock()
	p := a.procs[member]
	a.mu.Unlock()
	if p != nil {
		if s == syscall.SIGKILL {
			p.killed.Store(true)
		}
		p.signal(s)
	}
}

// ending is how a process ended. One that was killed, and not by the agent, was it for
// memory if the kernel has counted it.
func (a *Agent) ending(p *process) job.Ending {
	end := EndingOf(p.cmd.ProcessState)
	if end.Signal == syscall.SIGKILL && !p.killed.Load() && a.memory.Claim(p.starved) {
		end.Starved, end.Limit = true, a.memory.Limit()
	}
	return end
}

func (p *process) signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.gone {
		_ = syscall.Kill(-p.cmd.Process.Pid, s) // the group may have ended already
	}
}

// Label says which rank the candidate's output is to be shown as from now on.
func (a *Agent) Label(member string, rank int) {
	a.mu.Lock()
	p := a.procs[member]
	a.mu.Unlock()
	if p != nil {
		p.label.Store(int32(rank))
	}
}

// Close kills what still runs and waits for it, within bound. It returns how many processes
// could not be waited for.
func (a *Agent) Close(bound time.Duration) int {
	a.mu.Lock()
	left := make([]*process, 0, len(a.procs))
	for _, p := range a.procs {
		left = append(left, p)
	}
	a.mu.Unlock()
	for _, p := range left {
		p.killed.Store(true)
		p.signal(syscall.SIGKILL)
	}
	done := make(chan struct{})
	go func() { // not joined where a process can't be killed: the launcher is about to end
		a.running.Wait()
		close(a.forks)
		a.forking.Wait()
		close(a.reaped)
		a.reaping.Wait()
		if a.adopts {
			sweep()
		}
		close(done)
	}()
	timer := time.NewTimer(bound)
	defer timer.Stop()
	select {
	case <-done:
		return 0
	case <-timer.C:
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.procs)
	}
}

// EndingOf is how a process ended.
func EndingOf(state *os.ProcessState) job.Ending {
	if ws, ok := state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return job.Ending{Status: 128 + int(ws.Signal()), Signal: ws.Signal()}
	}
	return job.Ending{Status: state.ExitCode()}
}
