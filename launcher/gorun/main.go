// Command gorun starts a training program on several ranks and keeps them alive.
package main

import (
	"errors"
	"os"

	"github.com/gorun-ml/gorun/internal/startup"
	"github.com/gorun-ml/gorun/launcher"
)

func main() {
	startup.Light(os.Getenv("GOGC"))
	os.Exit(run(os.Args[1:]))
}

// run is main without the exit.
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
