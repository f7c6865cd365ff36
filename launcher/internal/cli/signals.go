package cli

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// Notify relays SIGINT, SIGTERM, SIGHUP and any additional signals to the given channel. A signal that was ignored
// when gorun started stays ignored, because nohup and the shell's & rely on that.
func Notify(to chan<- os.Signal, more ...os.Signal) {
	// Other processes depend on this one, so it must survive a closed output pipe.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	if signal.Ignored(os.Interrupt) {
		// Shells ignore both SIGINT and SIGQUIT for background jobs, but Go reports only the first.
		signal.Ignore(syscall.SIGQUIT)
	}
	heeded := slices.DeleteFunc(append(more, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP), signal.Ignored)
	if len(heeded) > 0 {
		signal.Notify(to, heeded...) // with an empty list, Notify would relay all signals
	}
}
