package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/registry"
)

// poll checks once whether the registry tag has moved. It reports an error only if the error is new since the last
// poll.
func (f *Follower) poll(ctx context.Context) {
	resumed := f.resumed
	err := f.check(ctx)
	if ctx.Err() != nil || !f.isNew(err) || errors.Is(err, errRolledBack) && f.told {
		return
	}
	text := fmt.Sprintf("%s is unchanged: %v", f.Model(), err)
	if isUnreachable(err) || resumed && errors.Is(err, errRolledBack) { // the rollback was reported before the restart
		f.Loader.Say(text)
		return
	}
	e := Event{Kind: Refused, Model: f.Model(), Text: text}
	if about := (*releaseError)(nil); errors.As(err, &about) {
		e.Release = about.release
	}
	f.Tell(e)
}

func isUnreachable(err error) bool { return errors.As(err, new(*registry.TransferError)) }

// isNew records err, the result of checking the registry tag, for Status. It reports whether err is a problem that
// has not been reported yet.
func (f *Follower) isNew(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	away, refusal := f.away, f.refusal
	if isUnreachable(err) { // don't compare the text, which varies between attempts
		f.away = err.Error()
		return away == ""
	}
	f.away, f.asked = "", time.Now()
	if away != "" {
		f.Loader.Say(fmt.Sprintf("%v is reachable again", f.Tag))
	}
	f.refusal = ""
	if err != nil {
		f.refusal = err.Error()
	}
	return f.refusal != "" && f.refusal != refusal
}

// A releaseError explains why a release is not served.
type releaseError struct {
	release canary.Release
	err     error
}

func (e *releaseError) Error() string { return name(e.release) + ": " + e.err.Error() }

func (e *releaseError) Unwrap() error { return e.err }

var errRolledBack = errors.New("it was rolled back")

func rolledBack(r canary.Rollback) error {
	return &releaseError{r.Release, fmt.Errorf("%w and will not be retried, because %s: promote another version", errRolledBack, r.Why)}
}
