package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/registry"
)

// poll looks at the tag, and says each problem once.
func (f *Follower) poll(ctx context.Context) {
	resumed := f.resumed
	err := f.look(ctx)
	if ctx.Err() != nil || !f.isNew(err) || errors.Is(err, errRolledBack) && f.told {
		return
	}
	text := fmt.Sprintf("%s stays as it is: %v", f.Model(), err)
	if isAway(err) || resumed && errors.Is(err, errRolledBack) { // the latter was told before the restart
		f.Loader.Say(text)
		return
	}
	e := Event{Kind: Refused, Model: f.Model(), Text: text}
	if about := (*releaseError)(nil); errors.As(err, &about) {
		e.Release = about.release
	}
	f.Tell(e)
}

func isAway(err error) bool { return errors.As(err, new(*registry.TransferError)) }

// isNew notes how a look has ended, and reports whether that is a problem which was not there before.
func (f *Follower) isNew(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	away, refusal := f.away, f.refusal
	if isAway(err) { // whose words change from try to try
		f.away = err.Error()
		return away == ""
	}
	f.away, f.asked = "", time.Now()
	if away != "" {
		f.Loader.Say(fmt.Sprintf("%v answers again", f.Tag))
	}
	f.refusal = ""
	if err != nil {
		f.refusal = err.Error()
	}
	return f.refusal != "" && f.refusal != refusal
}

// releaseError is why a release is not served.
type releaseError struct {
	release canary.Release
	err     error
}

func (e *releaseError) Error() string { return name(e.release) + ": " + e.err.Error() }

func (e *releaseError) Unwrap() error { return e.err }

var errRolledBack = errors.New("it was rolled back")

func rolledBack(r canary.Rollback) error {
	return &releaseError{r.Release, fmt.Errorf("%w and is not tried again, because %s: promote another version", errRolledBack, r.Why)}
}
