// Command gorun launches fault-tolerant distributed training jobs. It starts a program on several ranks, on one or
// many hosts, connects the ranks, and restarts those that fail. Its subcommands inspect and control jobs, run
// cluster agents, and export and serve trained models.
//
// Run "gorun --help-all" for a list of commands and flags.
package main

import (
	"errors"
	"os"

	"github.com/gorun-ml/gorun/internal/sys/startup"
	"github.com/gorun-ml/gorun/launcher"
)

func main() {
	startup.Light(os.Getenv("GOGC"))
	os.Exit(run(os.Args[1:]))
}

// run executes the command line and returns the exit status.
func run(args []string) int {
	signals := make(chan os.Signal, 2)
	cmd := &command{signals: signals, listen: func(more ...os.Signal) { listen(signals, more...) }}
	root := cmd.root()
	root.SetArgs(normalise(root, args))
	ran, err := root.ExecuteC()
	if err == nil {
		return cmd.status
	}
	r := (*launcher.Refusal)(nil)
	if !errors.As(err, &r) {
		r = usage(err)
	}
	cmd.options.Stderr, cmd.options.Environ = os.Stderr, os.Environ()
	cmd.options.Failure = failureFile(ran)
	return cmd.options.Refuse(r)
}
