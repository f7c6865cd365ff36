package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// settled is the number of steps that a job runs before the fault is injected. The fault then falls halfway between
// two of torchrun's checkpoints.
const settled = 55

// step holds the relevant fields of a line of --metrics output.
type step struct {
	T          float64
	Generation int
	Size       int
	Step       int
}

// stage holds the temporary directory and the processes of one repetition.
type stage struct {
	*bench
	dir     string
	env     []string
	started []*started
}

// started is a child process that runs in its own process group.
type started struct {
	cmd  *exec.Cmd
	log  string
	gone chan struct{}
}

// ours runs one job under gorun, injects a fault, and measures the recovery.
func (b *bench) ours(ctx context.Context) (r Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, b.limit+time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "recovery-")
	if err != nil {
		return r, err
	}
	s := &stage{bench: b, dir: dir, env: append(os.Environ(), "XDG_RUNTIME_DIR="+dir, "XDG_CONFIG_HOME="+dir)}
	defer func() { err = errors.Join(err, s.clear()) }()
	args := []string{"-np", "4", "--metrics", filepath.Join(dir, "metrics"), "--spares", strconv.Itoa(b.spares)}
	switch b.fault {
	case "hang":
		args = append(args, "--stall", b.stall.String())
	case "host":
		join, err := s.hosts(ctx)
		if err != nil {
			return r, err
		}
		args = append(args, "--spread", "--join", join)
	}
	job, err := s.start("job", append(args, b.program()...)...)
	if err != nil {
		return r, err
	}
	if _, err := s.await(ctx, job, func(all []step) bool { return len(all) >= settled }); err != nil {
		return r, err
	}
	victim, at, err := s.inject(ctx)
	if err != nil {
		return r, err
	}
	limit, over := context.WithTimeout(ctx, b.limit)
	defer over()
	next := func(all []step) bool { return len(all) > 0 && all[len(all)-1].Generation > 1 }
	all, err := s.await(limit, job, next)
	if err != nil && limit.Err() == nil {
		return r, err
	}
	r = b.outcome(all, at)
	if b.fault == "hang" && r.Seconds != nil {
		r.Named, err = s.named(ctx, victim, at)
	}
	return r, err
}

// named returns how many seconds gorun took to detect the fault in rank m. That is the time from the fault,
// injected at the given time, to the job's rank-lost event for m.
func (s *stage) named(ctx context.Context, m member, at time.Time) (*float64, error) {
	ask := exec.CommandContext(ctx, s.gorun, "events", "--json", m.Job)
	ask.Env = s.env
	out, err := ask.Output()
	if err != nil {
		return nil, fmt.Errorf("gorun events: %w", err)
	}
	for line := range bytes.Lines(out) {
		var e struct {
			T     float64
			Event string
			Rank  int
		}
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("gorun events: %w", err)
		}
		if e.Event == "rank-lost" && e.Rank == m.Rank {
			seconds := e.T - float64(at.UnixMicro())/1e6
			return &seconds, nil
		}
	}
	return nil, fmt.Errorf("gorun events: rank %d was not lost in %s", m.Rank, out)
}

// outcome returns the result of a repetition, given its steps and the time of the fault. Recovery ends with the
// first step that completes after the ranks have regrouped.
func (b *bench) outcome(all []step, at time.Time) Result {
	name := "gorun"
	if b.spares > 0 {
		name = "gorun --spares " + strconv.Itoa(b.spares)
	}
	before := 0
	for _, s := range all {
		if s.Generation > 1 {
			return b.result(name, s.T-float64(at.UnixMicro())/1e6, before, s.Step, s.Generation)
		}
		before = s.Step
	}
	return b.result(name, 0, before, -1, 1)
}

// program returns the command that gorun runs.
func (b *bench) program() []string {
	if b.state == 0 {
		return []string{b.source, "--epochs", "1000"}
	}
	self, err := os.Executable()
	if err != nil {
		self = os.Args[0]
	}
	return []string{self, "rank", "-bytes", strconv.FormatInt(b.state, 10)}
}

// start starts gorun. Its output goes to a file.
func (s *stage) start(name string, args ...string) (*started, error) {
	p := &started{log: filepath.Join(s.dir, name+".log"), gone: make(chan struct{})}
	out, err := os.Create(p.log)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	p.cmd = exec.Command(s.gorun, args...)
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = s.env, out, out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.cmd.Wait() // the log shows how it exited
		close(p.gone)
	}()
	s.started = append(s.started, p)
	return p, nil
}

// clear stops the started processes and removes their files.
func (s *stage) clear() error {
	for i := len(s.started) - 1; i >= 0; i-- {
		p := s.started[i]
		_ = syscall.Kill(p.cmd.Process.Pid, syscall.SIGTERM) // fails if it has already exited
		late := time.NewTimer(10 * time.Second)
		select {
		case <-p.gone:
		case <-late.C:
			_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
			<-p.gone
		}
		late.Stop()
	}
	return os.RemoveAll(s.dir)
}

// poll calls done until it returns true, p exits, or ctx is done.
func poll(ctx context.Context, p *started, done func() (bool, error)) error {
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-again.C:
		case <-p.gone:
			said, _ := os.ReadFile(p.log) // empty if it can't be read
			return fmt.Errorf("%s exited too early: %s", filepath.Base(p.cmd.Path), bytes.TrimSpace(said))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// await follows the job's metrics file until the callback enough returns true for the steps completed so far, and
// returns those steps.
func (s *stage) await(ctx context.Context, job *started, enough func([]step) bool) (all []step, err error) {
	path, read := filepath.Join(s.dir, "metrics"), 0
	err = poll(ctx, job, func() (bool, error) {
		f, err := os.Open(path)
		if errors.Is(err, os.ErrNotExist) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return false, err
		}
		text := make([]byte, int(info.Size())-read)
		n, _ := f.ReadAt(text, int64(read)) // the next poll reads the rest
		whole := bytes.LastIndexByte(text[:n], '\n') + 1
		read += whole
		for line := range bytes.Lines(text[:whole]) {
			var one step
			if err := json.Unmarshal(line, &one); err != nil {
				return false, fmt.Errorf("%s: %w", path, err)
			}
			if all = append(all, one); enough(all) {
				return true, nil
			}
		}
		return false, nil
	})
	return all, err
}

// member is a rank as printed by gorun ps --json.
type member struct {
	Job  string
	Rank int
	Host string
	PID  int
}

// inject injects the fault into rank 2 or its host, and returns the time at which it did.
func (s *stage) inject(ctx context.Context) (m member, at time.Time, err error) {
	ask := exec.CommandContext(ctx, s.gorun, "ps", "--json")
	ask.Env = s.env
	out, err := ask.Output()
	if err != nil {
		return m, at, fmt.Errorf("gorun ps: %w", err)
	}
	var all []member
	if err := json.Unmarshal(out, &all); err != nil {
		return m, at, fmt.Errorf("gorun ps: %w", err)
	}
	for _, m := range all {
		if m.Rank != 2 {
			continue
		}
		at = time.Now()
		switch s.fault {
		case "worker":
			err = syscall.Kill(m.PID, syscall.SIGKILL)
		case "hang":
			err = syscall.Kill(m.PID, syscall.SIGSTOP)
		default:
			at, err = s.killHost(m.Host)
		}
		return m, at, err
	}
	return m, at, fmt.Errorf("gorun ps: no rank 2 in %s", out)
}

// hosts starts three agents on loopback addresses and returns the address to join.
func (s *stage) hosts(ctx context.Context) (join string, err error) {
	for i := range 3 {
		args := []string{"agent", "--name", hostName(i), "--bind", fmt.Sprintf("127.0.0.%d", i+2), "--port", "0", "--slots", "4"}
		if join != "" {
			args = append(args, "--join", join)
		}
		agent, err := s.start(hostName(i), args...)
		if err != nil {
			return "", err
		}
		err = poll(ctx, agent, func() (bool, error) {
			said, err := os.ReadFile(agent.log)
			_, at, found := strings.Cut(string(said), " slots at ")
			if addr, _, whole := strings.Cut(at, ";"); found && whole && join == "" {
				join = addr
			}
			return found, err
		})
		if err != nil {
			return "", err
		}
	}
	return join, poll(ctx, s.started[0], func() (bool, error) {
		ask := exec.CommandContext(ctx, s.gorun, "hosts", "--join", join)
		ask.Env = s.env
		out, err := ask.Output()
		return strings.Count(string(out), "\n") == 4, err // one line is the header
	})
}

func hostName(i int) string { return fmt.Sprintf("recovery%d", i+1) }

// killHost kills a host's agent and all its descendants.
func (s *stage) killHost(host string) (time.Time, error) {
	for _, p := range s.started {
		if filepath.Base(p.log) != host+".log" {
			continue
		}
		tree, err := descendants(p.cmd.Process.Pid)
		if err != nil {
			return time.Time{}, err
		}
		now := time.Now()
		for _, pid := range append([]int{p.cmd.Process.Pid}, tree...) {
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
				return now, fmt.Errorf("killing %d on %s: %w", pid, host, err)
			}
		}
		return now, nil
	}
	return time.Time{}, fmt.Errorf("rank 2 is on %s, which is not one of the agents", host)
}

// descendants returns all descendants of a process.
func descendants(pid int) ([]int, error) {
	out, err := exec.Command("ps", "-e", "-o", "pid=,ppid=").Output()
	if err != nil {
		return nil, fmt.Errorf("ps: %w", err)
	}
	below := map[int][]int{}
	for line := range strings.Lines(string(out)) {
		var child, parent int
		if _, err := fmt.Sscan(line, &child, &parent); err == nil {
			below[parent] = append(below[parent], child)
		}
	}
	all := []int{pid}
	for i := 0; i < len(all); i++ {
		all = append(all, below[all[i]]...)
	}
	return all[1:], nil
}
