// Command ci runs the project's checks. Start it with .ci/run, which sets the build flags.
//
// A check is a step: one shell command with a timeout and prerequisites. Steps are grouped into the suites of
// suites.go, and run one at a time.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const usage = `usage: .ci/run                 the gate, which every change must pass
       .ci/run SUITE...        these suites; SUITE/STEP is one step
       .ci/run changed BASE    the suites that the changes since commit BASE touch
       .ci/run all             the gate and all suites
       .ci/run list            show the suites and their steps`

func main() { os.Exit(runCommand(suites, os.Args[1:])) }

// runCommand does what the arguments ask for, and returns the exit status.
func runCommand(suites []suite, args []string) int {
	if len(args) == 1 && (args[0] == "list" || args[0] == "-h" || args[0] == "--help") {
		fmt.Printf("%s\n\n", usage)
		printSuites(os.Stdout, suites)
		return 0
	}
	steps, err := selectSteps(suites, args)
	if err != nil {
		fmt.Fprintln(os.Stderr, ".ci/run:", err)
		return 64
	}
	if len(steps) == 0 {
		fmt.Printf("No file that a suite checks has changed since %s. Run the gate: .ci/run\n", args[len(args)-1])
		return 0
	}
	if err := adoptOrphans(); err != nil {
		fmt.Fprintln(os.Stderr, ".ci/run:", err)
		return 1
	}

	// Tests send SIGINT and SIGHUP. Handling them here gives the steps the default action, even under nohup or &.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGHUP, syscall.SIGTERM, syscall.SIGPIPE)
	defer stop()
	ctx, cancel := cancelWithParent(ctx)
	defer cancel()

	if !printSummary(os.Stdout, runSteps(ctx, os.Stdout, steps)) {
		return 1
	}
	return 0
}

// cancelWithParent returns a context that ends when the parent process does. It also moves this process out of the
// parent's process group, so that it outlives a SIGKILL to that group and can end the running step.
func cancelWithParent(ctx context.Context) (context.Context, context.CancelFunc) {
	parent := os.Getppid()
	_ = syscall.Setpgid(0, 0) // fails only for a session leader, which has its own group
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for os.Getppid() == parent {
			select {
			case <-ctx.Done():
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
		cancel(errors.New("the run was killed"))
	}()
	return ctx, func() { cancel(nil) }
}
