package worker

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/internal/sys/startup"
	"github.com/gorun-ml/gorun/worker/internal/rankgpu"
)

// wireVersion is the wire version, which must match on all ranks.
const wireVersion = "gorun/1"

// Timeouts for process startup and shutdown.
const (
	joinTimeout = 2 * time.Minute  // for a response from the control plane, or from rank 0 of a job without a launcher
	stopGrace   = 5 * time.Second  // after a signal, if no launcher sets a grace period
	orphanGrace = 20 * time.Second // for the training function to return once the launcher is lost; less than meshTimeout
	leaveGrace  = 5 * time.Second  // for the final messages to the launcher
)

type processKey struct{}

// Main is the main function of a training program. It parses the flags, runs f, prints any error as one line, and
// exits. The first SIGINT or SIGTERM stops training on all ranks after the current step. Without the gorun
// launcher, a second signal ends the process immediately. Under the launcher, repeated signals are ignored, so a
// scheduler may signal all processes of a job any number of times.
func Main(f func(ctx context.Context) error) {
	os.Exit(run(f, parseFlags))
}

// Background is like Main, for a program that has its own main function and runs f on another goroutine, as package
// dist does. It does not parse flags, and returns the exit status for the process.
func Background(f func(ctx context.Context) error) (status int) {
	return run(f, func(string) (bool, error) { return false, nil })
}

func run(f func(ctx context.Context) error, parseFlags func(program string) (help bool, err error)) (status int) {
	startup.Light(os.Getenv("GOGC"))
	program := filepath.Base(os.Args[0])
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	p, err := fromEnvironment(ctx, false, fromStep)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", program, err)
		_, status := classify(err)
		return status
	}
	signals := make(chan os.Signal, 2)
	if !signal.Ignored(os.Interrupt) { // a shell ignores it for programs that it starts with &
		signal.Notify(signals, os.Interrupt)
	}
	signal.Notify(signals, syscall.SIGTERM)
	defer signal.Stop(signals)
	var received atomic.Int64
	go func() { // ends with the process
		if s, ok := (<-signals).(syscall.Signal); ok {
			received.Store(int64(s))
		}
		p.stop()
		if p.rank.Load() >= 0 {
			again := signals
			if p.grace > 0 {
				again = nil // under a launcher, ignore repeated signals; only the launcher may end a rank immediately
			}
			select {
			case <-again:
			case <-awake.After(cmp.Or(p.grace, stopGrace) * 4 / 5): // leave time for the final messages
			}
		}
		p.emergency.wait()
		cancel(ErrStopped)
	}()
	go p.exitWithoutLauncher(cancel) // ends with the process
	help, err := parseFlags(program)
	switch {
	case help:
		return p.help(ctx)
	case err == nil:
		err = f(context.WithValue(rankgpu.With(ctx, p.gpuAccess()), processKey{}, p))
	}
	if err == nil && p.phases.failure == nil && p.phases.replayed && p.phases.last == nil {
		err = BadInput(fmt.Errorf("the job is in phase %d, but the program calls worker.Run only %d times: "+
			"resume with the same program and flags, or start without --resume", len(p.phases.Finished)+1, p.phases.at))
	}
	switch {
	case errors.Is(err, ErrReleased):
		err = nil
	case err != nil && errors.Is(context.Cause(ctx), ErrStopped):
		err = ErrStopped
	}
	last, done := awake.WithTimeoutCause(context.WithoutCancel(ctx), leaveGrace, context.DeadlineExceeded)
	defer done()
	if err != nil {
		status = p.fail(last, err)
		if n := received.Load(); n != 0 && errors.Is(err, ErrStopped) {
			status = 128 + int(n)
		}
		if !p.quiet {
			fmt.Fprintf(os.Stderr, "%s: %v\n", program, err)
		}
	}
	if err := p.close(last); err != nil && status == 0 {
		fmt.Fprintf(os.Stderr, "%s: %v\n", program, err)
		_, status = classify(err)
	}
	return status
}

// exitWithoutLauncher ends a program that is hung, or busy outside of Run, when the launcher is lost. In a job with
// checkpoints, nothing else would end it for control.SavePatience.
func (p *process) exitWithoutLauncher(cancel context.CancelCauseFunc) {
	c, ok := p.job.(*control.Client)
	if !ok || !p.emergency.possible {
		return
	}
	<-c.Done()
	if !c.Lost() {
		return
	}
	hung := awake.AfterFunc(max(p.grace, orphanGrace), func() {
		if !p.emergency.orphaned.Load() {
			os.Exit(control.StatusTemporary)
		}
	})
	p.emergency.wait()
	hung.Stop()
	cancel(control.ErrLost)
	select {
	case <-p.ended:
	case <-awake.After(leaveGrace):
		os.Exit(control.StatusTemporary)
	}
}

// help prints the program's usage, once per job.
func (p *process) help(ctx context.Context) (status int) {
	if p.self.Slot == 0 {
		os.Args[0] = filepath.Base(os.Args[0]) // package flag prints this name in the usage message
		flag.CommandLine.SetOutput(os.Stdout)
		flag.Usage()
	}
	p.job.Fail(ctx, control.Failure{Member: p.self.ID, Rank: -1, Kind: control.KindHelp, Detail: "the program's help was asked for"})
	return 0
}

// parseFlags parses the command line unless the program does so itself.
func parseFlags(program string) (help bool, err error) {
	declared := false
	flag.VisitAll(func(*flag.Flag) { declared = true })
	if !declared || flag.Parsed() {
		return false, nil
	}
	flag.CommandLine.Init(program, flag.ContinueOnError)
	flag.CommandLine.SetOutput(nothing{})
	err = flag.CommandLine.Parse(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return true, nil
	}
	if err != nil {
		return false, BadInput(fmt.Errorf("%w: see %s --help", err, program))
	}
	return false, nil
}

// nothing discards package flag's output, which every rank would otherwise print.
type nothing struct{}

func (nothing) Write(p []byte) (int, error) { return len(p), nil }

// Embed is like Main, for a library embedded in a program in another language. It leaves flags and signals to that
// program. Closing stop ends training on all ranks after the current step.
//
// Embed returns the exit status for the process. It also returns the error, unless the launcher prints it. Memory
// from Comm.Alloc stays allocated until the process exits, because other threads may still use it.
func Embed(stop <-chan struct{}, f func(ctx context.Context) error) (status int, err error) {
	// Such a program reads RANK before it joins, so it cannot get its rank from a Slurm step.
	p, err := fromEnvironment(context.Background(), true, func(context.Context) (*process, error) { return alone() })
	if err != nil {
		_, status = classify(err)
		return status, err
	}
	go p.exitWithoutLauncher(func(error) {}) // ends with the connection to the launcher
	p.joined.Go(func() {
		select {
		case <-stop:
			p.stop()
		case <-p.ended:
		}
	})
	if err = f(context.WithValue(context.Background(), processKey{}, p)); errors.Is(err, ErrReleased) {
		err = nil
	}
	last, done := awake.WithTimeoutCause(context.Background(), leaveGrace, context.DeadlineExceeded)
	defer done()
	if err != nil {
		status = p.fail(last, err)
	}
	if p.quiet {
		err = nil
	}
	if late := errors.Join(p.rest(last), p.job.Close()); late != nil && status == 0 {
		_, status = classify(late)
		err = late
	}
	return status, err
}
