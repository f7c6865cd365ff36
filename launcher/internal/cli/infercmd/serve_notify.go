package infercmd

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

// A notifier sends events about served models to the --notify targets and the audit log.
type notifier struct {
	targets []string
	queue   *notify.Queue // nil if there are no targets
	audit   *audit.Log    // records every event; may be nil
}

func (n *notifier) flags(f *pflag.FlagSet) {
	f.StringArrayVar(&n.targets, "notify", nil, "report drift, promotions and rollbacks to a `URL` or command (default: GORUN_NOTIFY)")
}

func (n *notifier) start(say func(line string)) error {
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

func (n *notifier) stop(grace time.Duration) { n.queue.Close(grace) }

// send queues an event about a model version for the --notify targets, without waiting for delivery, and appends it
// to the audit log. text is the event's message, which send does not write to the server's own log. details is
// encoded as JSON and may be nil.
func (n *notifier) send(event, model string, version int, text string, details any) {
	e := audit.Entry{Event: event, Model: model, Reason: text}
	if version > 0 {
		e.Version = strconv.Itoa(version)
	}
	n.audit.Append(e)
	n.queue.Tell(notify.Notice{Event: event, Model: model, Version: version, Text: "gorun serve: " + text, Details: details})
}
