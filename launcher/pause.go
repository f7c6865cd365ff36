package launcher

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/process"
)

// Ctrl-Z pauses a job. The ranks on all hosts are stopped first, and then gorun itself, so that its shell reports
// the job as stopped. After fg or bg, gorun continues and then resumes its ranks.
//
//	terminal ── SIGTSTP ──► gorun ── order ──► agents of other hosts
//	                          │ SIGSTOP             │ SIGSTOP, and wait for gorun however long it takes
//	                          ▼                     ▼
//	                    ranks, itself             ranks
//
// Ranks run in their own process groups, so the terminal's signals don't reach them.

const (
	pausedWithin   = 10 * time.Second // timeout for agents to acknowledge a pause
	pauseAckBuffer = 1 << 12          // buffer size for those acknowledgments
)

// pauses handles the terminal's job control signals, such as Ctrl-Z, by suspending the job's worker processes and
// then this process.
type pauses struct {
	asked     <-chan os.Signal
	continued chan os.Signal
	out       *journal.Output

	spawner *spawner // spawner and others are set before pause is called
	others  *remoteAgents
}

// newPauses subscribes to the terminal's stop signals: Ctrl-Z, and reading or writing in the background. Ignored
// signals stay ignored. A signal that arrives early is handled once the ranks have started.
//
// Slurm suspends a job with SIGTSTP and then SIGSTOP to all of its processes. A handler that SIGSTOP has interrupted
// would stop this process again after the job is resumed, so a Slurm job without a terminal has none.
func newPauses(out *journal.Output, inSlurm bool) *pauses {
	asked := make(chan os.Signal, 1)
	p := &pauses{asked: asked, continued: make(chan os.Signal, 1), out: out}
	if inSlurm && !hasTerminal() {
		return p
	}
	for _, s := range []syscall.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU} {
		if !process.StartedIgnoring(s) {
			signal.Notify(asked, s)
		}
	}
	signal.Notify(p.continued, syscall.SIGCONT)
	return p
}

// hasTerminal reports whether this process has a controlling terminal.
func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	return err == nil && tty.Close() == nil
}

// pause stops the worker processes on all hosts and then this process. It returns when the job continues. living
// lists the member IDs of the running workers.
func (p *pauses) pause(living []string) {
	select {
	case <-p.continued: // left over from an earlier pause
	default:
	}
	p.spawner.own.Pause()
	p.others.pause(p.spawner.agentsOf(living))
	select {
	case <-p.continued: // already continued
	default:
		if syscall.Kill(os.Getpid(), syscall.SIGSTOP) == nil {
			<-p.continued
			p.out.Moved.Store(true) // the shell has written something
		}
	}
	select {
	case <-p.asked: // coalesce repeated signals
	default:
	}
	p.spawner.own.Resume()
	p.others.resume()
}

// end restores the default handling of the job control signals.
func (p *pauses) end() {
	signal.Reset(syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGCONT)
}

// agentsOf returns the names of the remote agents that started the worker processes with the given member IDs.
func (f *spawner) agentsOf(members []string) (agents []string) {
	for _, m := range members {
		if a := f.at[m]; a != f.host && !slices.Contains(agents, a) {
			agents = append(agents, a)
		}
	}
	return agents
}

// pause orders all remote agents to suspend their ranks. It then waits up to pausedWithin for the listed agents,
// those that have ranks, to acknowledge the order.
func (c *remoteAgents) pause(ranked []string) {
	c.orderAll(control.AgentOrder{Pause: true})
	timer := time.NewTimer(pausedWithin)
	defer timer.Stop()
	for len(ranked) > 0 {
		select {
		case agent := <-c.paused:
			ranked = slices.DeleteFunc(ranked, func(a string) bool { return a == agent })
		case <-timer.C:
			return // a late agent stops its ranks when the order arrives
		}
	}
}

func (c *remoteAgents) resume() { c.orderAll(control.AgentOrder{Resume: true}) }

// orderAll sends an order to all remote agents.
func (c *remoteAgents) orderAll(o control.AgentOrder) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Clone(c.late)
	for host := range c.hello {
		all = append(all, host)
	}
	for _, agent := range all {
		c.agents.Order(agent, o)
	}
}
