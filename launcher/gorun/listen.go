package main

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// listen has the signals that ask a process to end arrive at to, and more of them. One that was
// ignored when gorun started stays ignored: nohup and a shell's & rely on it.
func listen(to chan<- os.Signal, more ...os.Signal) {
	// Now others need us: a reader of our output that goes away is not our death any more.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	if signal.Ignored(os.Interrupt) {
		// Shells ignore both for what runs in the background, but Go reports only the first.
		signal.Ignore(syscall.SIGQUIT)
	}
	heeded := slices.DeleteFunc(append(more, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP), signal.Ignored)
	if len(heeded) > 0 {
		signal.Notify(to, heeded...) // without any it would take all signals
	}
}
