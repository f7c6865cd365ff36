package views

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/notify"
	"github.com/gorun-ml/gorun/launcher/words"
)

// maxNotifyTargets limits how often --notify may be given.
const maxNotifyTargets = 16

// notified returns the targets of --notify, or else the one in GORUN_NOTIFY.
func (c *Config) notified() []string {
	if target, _ := envlist.Lookup(c.Environ)("GORUN_NOTIFY"); target != "" && len(c.Notify) == 0 {
		return []string{target}
	}
	return c.Notify
}

func notifyView() viewKind {
	return viewKind{
		name: "--notify", variables: []string{"GORUN_NOTIFY"},
		count: func(c *Config) int { return len(c.notified()) },
		check: func(c *Config) error {
			if len(c.notified()) > maxNotifyTargets {
				return errors.New("is given more than 16 times: use one command that notifies several targets")
			}
			for _, target := range c.notified() {
				if err := notify.Check(target, !c.Detach); err != nil && len(c.Notify) == 0 {
					return words.Refuse("GORUN_NOTIFY: %v", err)
				} else if err != nil {
					return err
				}
			}
			return nil
		},
		open: func(_ context.Context, in instance, run view.Run) (view.View, error) {
			return notify.New(in.notified()[in.nth], envlist.Merge(in.HostEnviron, in.UserEnviron), run), nil
		},
	}
}
