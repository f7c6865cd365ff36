//go:build !train

package main

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/view/notify"
)

// notifying is who hears of what happens to served models.
type notifying struct {
	targets []string
	queue   *notify.Queue // nil for nobody
}

func (n *notifying) flags(f *pflag.FlagSet) {
	f.StringArrayVar(&n.targets, "notify", nil, "tell a `URL` or a command of drift, promotions and rollbacks (default from GORUN_NOTIFY)")
}

func (n *notifying) start(say func(line string)) error {
	targets, source := n.targets, "--notify"
	if target := os.Getenv("GORUN_NOTIFY"); target != "" && len(targets) == 0 {
		targets, source = []string{target}, "GORUN_NOTIFY"
	}
	for _, target := range targets {
		if err := notify.Check(target, true); err != nil {
			return launcher.Usage(fmt.Sprintf("serve: %s: %v", source, err))
		}
	}
	if len(targets) > 0 {
		n.queue = notify.NewQueue(targets, os.Environ(), say)
	}
	return nil
}

func (n *notifying) stop(grace time.Duration) { n.queue.Close(grace) }

// tell hands an event to the targets of --notify, if there are any, and returns at once.
// It doesn't say the text. Details become JSON, and may be nil.
func (n *notifying) tell(event, model string, version int, text string, details any) {
	n.queue.Tell(notify.Notice{Event: event, Model: model, Version: version, Text: "gorun serve: " + text, Details: details})
}
