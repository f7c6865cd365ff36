package launcher

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// sendOnUserSignals forwards SIGUSR1 and SIGUSR2 to all ranks until end is called. The program decides what they
// mean. Schedulers use them to announce that a job's time is almost up.
func sendOnUserSignals(e *engine) (end func()) {
	received, over, done := make(chan os.Signal, 1), make(chan struct{}), make(chan struct{})
	signal.Notify(received, syscall.SIGUSR1, syscall.SIGUSR2)
	go func() {
		defer close(done)
		for {
			select {
			case n := <-received:
				e.ask(func() { e.sendOn(n.(syscall.Signal)) }) // both subscribed signals have this type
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

// sendOn forwards a signal to all ranks. It is called with mu held.
func (e *engine) sendOn(n syscall.Signal) {
	e.out.Note(words.Signal(n) + ": forwarded to all ranks")
	e.sentOn = signalAt{n, time.Now()}
	for _, member := range e.job.Living() {
		e.agent.signal(member, n)
	}
}

// sameSignalWithin is the time within which Slurm is assumed to deliver one signal to all nodes.
const sameSignalWithin = time.Second

// sendOnHere forwards SIGUSR1 or SIGUSR2 to the ranks on this host only. It is for a signal that Slurm sent to the
// job steps. Such a signal reaches the ranks on all other hosts, but not the batch script that runs the launcher.
// It does nothing if the same signal was forwarded within sameSignalWithin. It is called with mu held.
func (e *engine) sendOnHere(n syscall.Signal, now time.Time) {
	if e.sentOn.signal == n && now.Sub(e.sentOn.at) < sameSignalWithin {
		return
	}
	e.sentOn = signalAt{n, now}
	e.out.Note(words.Signal(n) + " to the job's steps: forwarded to the ranks on this host")
	for _, member := range e.job.Living() {
		if e.agent.isLocal(member) {
			e.agent.signal(member, n)
		}
	}
}

// isUserSignal reports whether n is SIGUSR1 or SIGUSR2, whose meaning is up to the program.
func isUserSignal(n syscall.Signal) bool { return n == syscall.SIGUSR1 || n == syscall.SIGUSR2 }
