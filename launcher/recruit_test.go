package launcher

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/job"
)

// scouted tries to recruit two slots from the named hosts until ctx is done. boot simulates starting an agent.
func scouted(ctx context.Context, boot func(ctx context.Context, host string) error, names ...string) {
	var listed []hosts.Host
	for _, name := range names {
		listed = append(listed, hosts.Host{Name: name, Slots: 2})
	}
	l := &launch{Options: Options{MaxNP: 4}, host: "h", sites: &sites{listed: listed}}
	l.Reach.Each = func(ctx context.Context, names []string, _ []int, _ []byte) (Booted, error) {
		return nil, boot(ctx, names[0])
	}
	want := func() job.Recruiting { return job.Recruiting{Slots: 2} }
	newRemoteAgents(l, func(job.Event) {}, nil).recruit(ctx, want, agentConfig{Lasting: true})
}

// unreachable fails as slowly as ssh does for a host that is down.
func unreachable(ctx context.Context) error {
	select {
	case <-time.After(5 * time.Second):
		return errors.New("connection timed out")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func TestAHostAfterUnreachableOnesIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		used := false
		scouted(ctx, func(ctx context.Context, host string) error {
			if host != "good" {
				return unreachable(ctx)
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			used = true
			cancel()
			return nil
		}, "x1", "x2", "x3", "x4", "good")
		if !used {
			t.Error("the host after four that are off was not used within a minute")
		}
	})
}

// Ranks on a host that is shutting down have six seconds to find another host. Uploading gorun to one candidate can
// take longer, so it must not block the next candidate.
func TestASlowHostDelaysTheNextByASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began, slow := time.Now(), 0
		scouted(ctx, func(ctx context.Context, host string) error {
			if host == "slow" {
				slow++
				<-ctx.Done()
				return context.Cause(ctx)
			}
			cancel()
			return nil
		}, "slow", "good")
		if took := time.Since(began); took != recruitEvery+recruitStagger || slow != 1 {
			t.Errorf("the second host was tried after %v and the first %d times, want %v and once", took, slow, recruitEvery+recruitStagger)
		}
	})
}

// The backoff starts when an attempt fails, not when it begins. Otherwise a slow failure would use it up.
func TestAnUnreachableHostIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var failed time.Time
		want := recruitBackoff
		scouted(ctx, func(ctx context.Context, _ string) error {
			pause := time.Since(failed)
			if !failed.IsZero() {
				if pause < want {
					t.Errorf("it is tried again after %v, want %v at least", pause, want)
				}
				want *= 2
			}
			err := unreachable(ctx)
			failed = time.Now()
			return err
		}, "x1")
		if want == recruitBackoff {
			t.Error("it is never tried again")
		}
	})
}

func TestRecruitWaitsForASlowUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var attempts atomic.Int32
		scouted(ctx, func(ctx context.Context, _ string) error {
			attempts.Add(1)
			<-ctx.Done()
			return context.Cause(ctx)
		}, "slow")
		if n := attempts.Load(); n != 1 {
			t.Errorf("the upload began %d times, want once", n)
		}
	})
}
