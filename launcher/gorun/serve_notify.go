//go:build !train

package main

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/view/notify"
	"github.com/gorun-ml/gorun/serving/audit"
)

// notifying is who hears of what happens to served models.
type notifying struct {
	targets []string
	queue   *notify.Queue // nil for nobody
	audit   *audit.Log    // keeps every event; nil for none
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

// tell hands an event to the targets of --notify, if there are any, without waiting for them, and to the audit log.
// It doesn't say the text. Details become JSON, and may be nil.
func (n *notifying) tell(event, model string, version int, text string, details any) {
	e := audit.Entry{Event: event, Model: model, Reason: text}
	if version > 0 {
		e.Version = strconv.Itoa(version)
	}
	n.audit.Append(e)
	n.queue.Tell(notify.Notice{Event: event, Model: model, Version: version, Text: "gorun serve: " + text, Details: details})
}
