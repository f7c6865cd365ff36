package launcher

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

// sameSignalWithin is the time within which Slurm is assumed to deliver one signal to all nodes.
const sameSignalWithin = time.Second

// userSignals handles SIGUSR1 and SIGUSR2. It stops the job for those that are a scheduler's warning, and forwards the
// others to the ranks, whose program decides what they mean.
type userSignals struct {
	engine   *engine
	warnings []syscall.Signal
	slurm    *slurmJob // nil outside Slurm
	last     signalAt  // the last one forwarded; guarded by the engine's mutex
}

func newUserSignals(o Options, e *engine) *userSignals {
	u := &userSignals{engine: e, slurm: o.slurm}
	if o.Checkpoint.Dir != "" {
		u.warnings = o.Warnings
	}
	return u
}

// listen handles the signals that this process receives, until end is called.
func (u *userSignals) listen() (end func()) {
	received, over, done := make(chan os.Signal, 1), make(chan struct{}), make(chan struct{})
	signal.Notify(received, syscall.SIGUSR1, syscall.SIGUSR2)
	go func() {
		defer close(done)
		for {
			select {
			case n := <-received:
				u.fromHere(n.(syscall.Signal)) // both subscribed signals have this type
			case <-over:
				return
			}
		}
	}()
	return func() {
		signal.Stop(received)
		close(over)
		<-done
	}
}

func (u *userSignals) fromHere(n syscall.Signal) {
	if slices.Contains(u.warnings, n) {
		u.engine.post(job.StopAsked{Signal: n, Relayed: true}) // a further warning must not kill the ranks
		return
	}
	u.forward(n, u.slurm != nil, true)
}

// fromStep handles a signal that Slurm has sent to the job's steps, and that an agent has reported. Depending on its
// configuration, Slurm has signaled the agent's ranks too.
func (u *userSignals) fromStep(n syscall.Signal) {
	u.forward(n, true, u.slurm != nil && u.slurm.tasksOnly)
}

// forward sends n to all ranks, or only to those on this host. If the signal may be one of several copies, forward
// drops it within sameSignalWithin of the first.
func (u *userSignals) forward(n syscall.Signal, copies, all bool) {
	e, now := u.engine, time.Now()
	e.ask(func() {
		if copies && u.last.signal == n && now.Sub(u.last.at) < sameSignalWithin {
			return
		}
		u.last = signalAt{n, now}
		if all {
			e.out.Note(words.Signal(n) + ": forwarded to all ranks")
		} else {
			e.out.Note(words.Signal(n) + " to the job's steps: forwarded to the ranks on this host")
		}
		for _, member := range e.job.Living() {
			if all || e.agent.isLocal(member) {
				e.agent.signal(member, n)
			}
		}
	})
}

// isUserSignal reports whether n is SIGUSR1 or SIGUSR2, whose meaning is up to the program.
func isUserSignal(n syscall.Signal) bool { return n == syscall.SIGUSR1 || n == syscall.SIGUSR2 }
