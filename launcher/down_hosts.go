package launcher

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/words"
)

// An elastic job starts without the listed hosts that are down, if the others have enough slots. Those hosts stay in
// the list, so recruit keeps trying them.

// toleratesDownHosts reports whether the job may start without some of its listed hosts. A cluster lists only hosts
// that are up, and srun starts all agents together.
func (l *launch) toleratesDownHosts() bool {
	return l.elastic() && l.Reach.All == nil && l.Reach.Keep == nil
}

func (s *sites) isDown(host string) bool {
	return slices.ContainsFunc(s.down, func(f failure) bool { return f.host == host })
}

// up returns the listed hosts that are not known to be down.
func (s *sites) up() []hosts.Host {
	return slices.DeleteFunc(slices.Clone(s.listed), func(h hosts.Host) bool { return s.isDown(h.Name) })
}

// bootInitial starts the agents of the job's first hosts and waits for their hello messages. If a host is down and
// the job tolerates that, the ranks are placed again, which may call for agents on further hosts.
func (c *remoteAgents) bootInitial(ctx context.Context, s *sites, config agentConfig) error {
	l := c.launch
	for {
		names := slices.DeleteFunc(slices.Clone(s.others), func(host string) bool { return s.isDown(host) || c.registered(host) })
		failed := c.boot(ctx, names, config)
		if len(failed) == 0 {
			failed = c.await(ctx, names)
		}
		misconfigured := slices.ContainsFunc(failed, func(f failure) bool { return statusOf(f.err) != control.StatusNoHost })
		if len(failed) > 0 && (!l.toleratesDownHosts() || misconfigured || ctx.Err() != nil) {
			return failed.refusal()
		}
		s.down = append(s.down, failed...)
		if !slices.ContainsFunc(s.others, s.isDown) {
			break
		}
		c.mu.Lock() // place reads the hello messages
		err := l.place(s)
		c.mu.Unlock()
		if err != nil {
			return err
		}
	}
	for _, f := range s.down {
		l.out.Warn(f.String() + "; starting without this host, which may join later")
	}
	return nil
}

// fitToHostsUp lowers the initial number of ranks to the slots of the hosts that are up. The job may still grow to the
// size that it would have had.
func (l *launch) fitToHostsUp(s *sites) error {
	if len(s.down) == 0 {
		return nil
	}
	slots, least := 0, cmp.Or(l.MinNP, l.NP)
	for _, h := range s.up() {
		slots += h.Slots
	}
	switch {
	case l.Oversubscribe && slots > 0:
	case slots < least:
		r := s.down.refusal()
		r.Text += fmt.Sprintf("; the other hosts have %s, and --min-np is %d", words.Plural(slots, "slot"), least)
		return r
	default:
		l.MaxNP = cmp.Or(l.MaxNP, l.NP)
		l.NP = min(l.NP, slots)
	}
	return nil
}

// fewestCores returns the core count of the smallest host that has an agent, or 1 if there is none. It stands in for
// the count of a host that is down and was listed without slots.
func (s *sites) fewestCores() int {
	fewest := 0
	for _, h := range s.hello {
		fewest = min(cmp.Or(fewest, h.Cores), h.Cores)
	}
	return max(fewest, 1)
}
