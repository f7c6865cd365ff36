package launcher

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// sendOnUserSignals sends SIGUSR1 and SIGUSR2 on to all ranks, until end is called. What they
// mean is the program's matter: schedulers announce with them that a job's time is almost over.
func sendOnUserSignals(e *engine) (end func()) {
	received, over, done := make(chan os.Signal, 1), make(chan struct{}), make(chan struct{})
	signal.Notify(received, syscall.SIGUSR1, syscall.SIGUSR2)
	go func() {
		defer close(done)
		for {
			select {
			case n := <-received:
				e.ask(func() { e.sendOn(n.(syscall.Signal)) }) // Notify was asked for no others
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

// sendOn sends a signal to the processes of all ranks. It is called with mu held.
func (e *engine) sendOn(n syscall.Signal) {
	e.out.Note(words.Signal(n) + ": sent on to all ranks")
	e.sentOn = signalAt{n, time.Now()}
	for _, member := range e.job.Living() {
		e.agent.signal(member, n)
	}
}

// sameSignalWithin is the time in which Slurm is taken to deliver one signal to all nodes.
const sameSignalWithin = time.Second

// sendOnHere sends a signal to the ranks of this host, once. Slurm has sent it to the job's steps, and
// so to all other ranks, but not to the batch script. It is called with mu held.
func (e *engine) sendOnHere(n syscall.Signal, now time.Time) {
	if e.sentOn.signal == n && now.Sub(e.sentOn.at) < sameSignalWithin {
		return
	}
	e.sentOn = signalAt{n, now}
	e.out.Note(words.Signal(n) + " to the job's steps: sent on to the ranks of this host")
	for _, member := range e.job.Living() {
		if e.agent.isLocal(member) {
			e.agent.signal(member, n)
		}
	}
}

// isUserSignal reports whether a signal's meaning is the program's matter.
func isUserSignal(n syscall.Signal) bool { return n == syscall.SIGUSR1 || n == syscall.SIGUSR2 }
