package launcher

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// idleAgent is an agent that runs until it is closed.
type idleAgent chan struct{}

func (a idleAgent) Ended() <-chan struct{} { return a }
func (a idleAgent) Err() error             { return nil }
func (a idleAgent) Close() error           { close(a); return nil }

func TestElasticJobStartsWithoutAHostThatIsDown(t *testing.T) {
	for _, c := range []struct {
		hosts            string
		slots, np, least int
		want             string
	}{
		{"h1 down h3", 1, 0, 2, "2 to 3 ranks on [h1 h3]"},
		{"h1 down h3", 0, 0, 2, "8 to 12 ranks on [h1 h3]"},
		{"down h2 h3", 1, 2, 2, "2 to 2 ranks on [h2 h3]"},
		{"unnamed h2", 2, 4, 1, "2 to 4 ranks on [h2]"},
		{"h1 down h3", 1, 0, 3, "host down: no route; the other hosts have 2 slots, and --min-np is 3"},
		{"down", 0, 0, 1, "host down: no route; the other hosts have 0 slots, and --min-np is 1"},
		{"h1 down h3", 1, 2, 0, "host down: no route"},
	} {
		var said strings.Builder
		var agents *remoteAgents
		l := &launch{Options: Options{NP: c.np, MinNP: c.least}, host: "here", out: &journal.Output{Log: zerolog.New(&said)}}
		for name := range strings.FieldsSeq(c.hosts) {
			l.Hosts = append(l.Hosts, hosts.Host{Name: name, Slots: c.slots})
		}
		l.Reach.Addr = func(host string) (string, error) {
			if host == "unnamed" {
				return "", errors.New("host unnamed: its name does not resolve")
			}
			return "127.0.0.1", nil
		}
		l.Reach.Each = func(_ context.Context, names []string, _ []int, _ []byte) (Booted, error) {
			if names[0] == "down" {
				return nil, errors.New("no route")
			}
			a := make(idleAgent)
			t.Cleanup(func() { _ = a.Close() })
			return a, agents.news(control.AgentNews{Host: names[0], Hello: &control.AgentHello{Cores: 4}})
		}
		if err := l.settle(); err != nil {
			t.Fatal(err)
		}
		agents = newRemoteAgents(l, func(job.Event) {}, l.sites.hello)
		err := agents.bootInitial(t.Context(), l.sites, agentConfig{})
		got := fmt.Sprintf("%d to %d ranks on %v", l.NP, l.MaxNP, l.sites.names)
		if err != nil {
			got = err.Error()
		}
		if got != c.want || strings.Contains(said.String(), "starting without") != (err == nil) {
			t.Errorf("%+v: %s; it said %q", c, got, said.String())
		}
	}
}
