package launcher

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/notify"
)

// maxNotifyTargets limits how often --notify may be given.
const maxNotifyTargets = 16

// notified returns the targets of --notify, or else the one in GORUN_NOTIFY.
func (l *launch) notified() []string {
	if target, _ := lookIn(l.Views.Environ)("GORUN_NOTIFY"); target != "" && len(l.Views.Notify) == 0 {
		return []string{target}
	}
	return l.Views.Notify
}

func notifyView() viewKind {
	return viewKind{
		name: "--notify", variables: []string{"GORUN_NOTIFY"},
		count: func(l *launch) int { return len(l.notified()) },
		check: func(l *launch) error {
			if len(l.notified()) > maxNotifyTargets {
				return errors.New("is given more than 16 times: use one command that notifies several targets")
			}
			for _, target := range l.notified() {
				if err := notify.Check(target, !l.Detach); err != nil && len(l.Views.Notify) == 0 {
					return refuse("GORUN_NOTIFY: %v", err)
				} else if err != nil {
					return err
				}
			}
			return nil
		},
		open: func(_ context.Context, at viewContext, run view.Run) (view.View, error) {
			return notify.New(at.notified()[at.nth], merge(at.own, at.Environ), run), nil
		},
	}
}
