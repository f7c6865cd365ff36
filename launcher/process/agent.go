// Package process (implementation detail) starts, signals and reaps the rank processes on this host, and reads their
// output. Start with [NewAgent].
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

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/launcher/job"
)

// A Spec describes how to start one worker process, which may be a rank or a spare. This package calls such a
// process a candidate.
type Spec struct {
	Member string
	Host   string
	Rank   int    // label for its output
	Path   string // the program
	Held   string // executed instead of Path if the file there was replaced; otherwise ""
	Args   []string
	Env    []string // on another host, added to the agent's and the task's environment
	Dir    string   // working directory; "" means the agent's
	Task   string   // on another host, digest of the control.Task that has the remaining fields
	Stdin  *os.File // nil for empty input
	// Warm applies to a Python script or module. The agent then keeps an interpreter that has imported the script's
	// libraries, uses it for the next start of the same Rank, and reports each start with a job.Launched event.
	Warm bool
}

// An Emitter receives whole lines of a rank's output, both raw and prefixed with the rank. It must not retain the
// slices. raw is nil for a line that the rank is still redrawing.
type Emitter func(stderr bool, rank int, raw, prefixed []byte)

// drainAfterExit bounds how long output is read after a process group is gone: only a
// process that has left the group can still hold the pipe.
const drainAfterExit = time.Second

// These are added to a process's oom_score_adj. The unit is a thousandth of the available memory.
const (
	rankOOMScoreAdj = 200
	warmOOMScoreAdj = 1000 // losing a warm process costs no work
)

// An Agent starts, monitors and stops a job's worker processes (candidates) on one host. It takes orders and
// reports events, so it can run in the launcher or in a separate process on another host.
//
// Each candidate leads a process group, which is killed when the candidate exits. The kernel sends the candidate
// SIGKILL if the agent's process dies for any reason, except after OutliveToSave. The candidate's own children don't
// get that signal, but workers among them notice that the control plane is gone.
type Agent struct {
	secret []byte
	emit   Emitter
	post   func(job.Event)
	adopts bool // the agent reaps all children of this process
	memory *cgroup.Memory

	orphanOutput *os.File // see OutliveToSave; nil if candidates die with this process

	forks   chan func() // run by one thread, which lives as long as the agent
	forking sync.WaitGroup
	running sync.WaitGroup
	reaping sync.WaitGroup
	reaped  chan struct{} // closed to stop reaping orphans
	warm    warmPool

	checking  sync.Once
	noPackage error // the result of checkPackage

	mu    sync.Mutex
	procs map[string]*process
	guard *guard // non-nil while the candidates are paused
}

// process is an Agent's state for one running worker process.
type process struct {
	cmd   *exec.Cmd
	label atomic.Int32
	mu    sync.Mutex
	gone  bool // reaped, so its PID may have been reused

	exited chan struct{} // closed once it is reaped

	secret *os.File // the read end of its secret's pipe; nil in a job without checkpoints
	guard  *guard   // nil if it dies with this process

	interactive bool // it reads from a terminal

	oomKills int64       // its cgroup's OOM kill count when it started
	killed   atomic.Bool // the agent sent it SIGKILL
}

// NewAgent returns an Agent that passes the job's secret to each worker process that it starts. It sends the
// processes' output to emit, and reports their exits and other events to post.
func NewAgent(secret []byte, emit Emitter, post func(job.Event)) *Agent {
	a := &Agent{
		secret: secret, emit: emit, post: post, memory: cgroup.OwnMemory(),
		forks: make(chan func()), reaped: make(chan struct{}), procs: map[string]*process{},
		warm: warmPool{byRank: map[int]*warm{}},
	}
	a.forking.Go(func() {
		// The kernel sends the parent-death signal when the forking thread exits, not the process. So this thread
		// forks all candidates and outlives them.
		runtime.LockOSThread()
		for f := range a.forks {
			f()
		}
	})
	return a
}

// Adopt makes the agent reap the orphaned descendants of its worker processes, if the system supports that. From
// then on, the agent owns all children of this process.
func (a *Agent) Adopt() {
	if a.adopts = adoptOrphans() == nil; a.adopts { // on failure, processes that leave their group are not tracked
		a.reaping.Go(func() { a.reapOrphans(a.reaped) })
	}
}

// Start starts a worker process. Its exit is reported by a job.Exited event, followed by job.Drained once its
// output has been read.
func (a *Agent) Start(o Spec) (pid int, err error) {
	if err := a.checkPackage(o); err != nil {
		return 0, err
	}
	p, pipes := a.wake(o)
	wasWarm := p != nil
	if !wasWarm {
		if p, pipes, err = a.fork(o); err != nil {
			return 0, err
		}
		a.running.Go(p.wait)
	}
	if o.Warm {
		a.running.Go(func() { a.keepWarm(o, p) })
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
		{
			Label: &p.label, Emit: func(rank int, raw, prefixed []byte) { a.emit(true, rank, raw, prefixed) },
			Watch: w, NoDump: slices.Contains(o.Env, "GOTRACEBACK=none"),
		},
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
		if o.Warm {
			a.post(job.Launched{Member: o.Member, Warm: wasWarm})
		}
		stopWatching := a.watchFrozen(o.Member, p.cmd.Process.Pid)
		<-p.exited
		stopWatching()
		end := a.ending(p)
		end.LostPeer = lostPeer(end, w, read)
		a.post(job.Exited{Member: o.Member, End: end})
		p.awaitGroup()
		for _, r := range pipes {
			_ = r.SetReadDeadline(time.Now().Add(drainAfterExit)) // pipes support deadlines
		}
		<-read
		closeAll(pipes...)
		a.mu.Lock()
		delete(a.procs, o.Member)
		a.mu.Unlock()
		a.post(job.Drained{Member: o.Member, Tail: w.Tail()})
	})
	return p.cmd.Process.Pid, nil
}

// wait reaps the process when it exits.
func (p *process) wait() {
	p.reap()
	close(p.exited)
	p.release()
}

// release frees what lets the process save without the launcher.
func (p *process) release() {
	p.guard.end()
	if p.secret != nil {
		closeAll(p.secret)
	}
}

func closeAll(files ...*os.File) {
	for _, f := range files {
		_ = f.Close() // a pipe or a read-only file, so nothing can be lost
	}
}

// fork starts the process and returns the read ends of its output pipes. The process inherits the extra files as
// descriptors 4 and up.
func (a *Agent) fork(o Spec, extra ...*os.File) (*process, []*os.File, error) {
	var parentEnds, childEnds []*os.File
	for range 3 { // standard output, standard error, secret
		r, w, err := os.Pipe()
		if err != nil {
			closeAll(append(parentEnds, childEnds...)...)
			return nil, nil, fmt.Errorf("pipe: %w: raise ulimit -n or lower -np", err)
		}
		parentEnds, childEnds = append(parentEnds, r), append(childEnds, w)
	}
	parentEnds[2], childEnds[2] = childEnds[2], parentEnds[2] // the secret flows the other way
	defer func() { closeAll(childEnds...) }()

	cmd := exec.Command(o.Path, o.Args...)
	if o.Held != "" {
		cmd.Path = o.Held // argv[0] stays the same
	}
	cmd.Env, cmd.Dir = append(withDefaults(o.Env), control.SecretPipeVariable+"="+control.PipeID(int(childEnds[2].Fd()))), o.Dir
	cmd.Stdout, cmd.Stderr = childEnds[0], childEnds[1]
	cmd.ExtraFiles = append([]*os.File{childEnds[2]}, extra...)
	cmd.SysProcAttr = GroupOfItsOwn()
	p := &process{cmd: cmd, exited: make(chan struct{}), interactive: connectInput(cmd, o.Stdin)}
	p.oomKills, _ = a.memory.Kills()
	p.label.Store(int32(o.Rank))
	if p.guard = a.guardSave(o, parentEnds[0], parentEnds[1], childEnds[2]); p.guard != nil {
		outliveParent(cmd.SysProcAttr)
	}
	if o.checkpoints() {
		p.secret, childEnds = childEnds[2], childEnds[:2]
	}

	started := make(chan error, 1)
	a.forks <- func() { started <- cmd.Start() }
	if err := <-started; err != nil {
		p.release()
		closeAll(parentEnds...)
		return nil, nil, startError(cmd.Path, o.Path, o.Dir, TooLong(err, cmd.Args, cmd.Env, stackLimit()))
	}
	raiseOOMScore(cmd.Process.Pid, rankOOMScoreAdj)
	_, err := parentEnds[2].Write(a.secret) // fits into the pipe's buffer, so it never blocks
	bad := parentEnds[2].Close()
	if err == nil {
		err = bad
	}
	if p.guard != nil {
		_, _ = fmt.Fprintln(p.guard.in, cmd.Process.Pid) // fails only if the shell was killed
	}
	_ = err // the candidate has exited, or reports the missing secret itself
	return p, parentEnds[:2], nil
}

// Signal sends s to the process group of the worker with the given member ID. It does nothing if the worker has
// exited.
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

// ending returns how a process ended. A SIGKILL that the agent didn't send is attributed to the OOM killer if the
// cgroup has recorded an OOM kill since the process started.
func (a *Agent) ending(p *process) job.Ending {
	end := EndingOf(p.cmd.ProcessState)
	if end.Signal == syscall.SIGKILL && !p.killed.Load() && a.memory.Claim(p.oomKills) {
		end.Starved, end.Limit = true, a.memory.Limit()
	}
	return end
}

func (p *process) signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.gone {
		_ = syscall.Kill(-p.cmd.Process.Pid, s) // the group may have exited already
	}
}

// Label sets the rank shown in front of the output of the worker with the given member ID.
func (a *Agent) Label(member string, rank int) {
	a.mu.Lock()
	p := a.procs[member]
	a.mu.Unlock()
	if p != nil {
		p.label.Store(int32(rank))
	}
}

// Close kills the remaining processes and waits for them for at most bound. It returns the number that have not
// exited.
func (a *Agent) Close(bound time.Duration) int {
	a.EndWarm()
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
	go func() { // not joined if a process can't be killed, because the launcher then exits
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

// EndingOf returns how a process ended.
func EndingOf(state *os.ProcessState) job.Ending {
	if ws, ok := state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return job.Ending{Status: 128 + int(ws.Signal()), Signal: ws.Signal()}
	}
	return job.Ending{Status: state.ExitCode()}
}
