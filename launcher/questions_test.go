package launcher

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/broker"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// The first query of the cluster's free slots times out.
func TestAResizeOutlastsASlowAgent(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var secret [control.SecretBytes]byte
	b, err := broker.Start(t.Context(), broker.Config{Bind: DefaultBind, Secret: secret})
	must(err)
	defer b.Close()
	out, err := journal.NewOutput(&journal.Sink{W: io.Discard}, &journal.Sink{W: io.Discard}, journal.Manner{})
	must(err)
	defer out.Close()
	e, l, now := newEngine(), &launch{job: "7f3a", out: out}, time.Now()
	e.job = job.New(job.Rules{Job: l.job, Host: "h", NP: 1, Sites: []string{"h"}, Capacity: []int{1}, Placed: []int{0}, Joins: true, StartTimeout: time.Minute}, now)
	e.job.Begin(now)
	e.job.Handle(job.Registered{Member: member("0.1")}, now)
	var looks atomic.Int32
	l.Reach.Look = func(context.Context) ([]hosts.Host, error) {
		if looks.Add(1) == 1 {
			return nil, context.DeadlineExceeded
		}
		return []hosts.Host{{Name: "h2", Slots: 1}}, nil
	}
	take := func(job.Event) error { return nil }
	d, err := l.open(e, b, t.TempDir(), func() control.Role { return control.Leads }, take, take)
	must(err)
	defer d.close()
	v, err := control.Visit(t.Context(), l.job, b.Addr(), control.BrokerSeed(secret))
	must(err)
	defer v.Close()
	if r, err := v.Resize(t.Context(), control.ResizeRequest{Ranks: 2}); err != nil || r.Refused != "" || looks.Load() < 2 {
		t.Errorf("%+v, %v after %d looks, want it accepted after the second", r, err, looks.Load())
	}
}
