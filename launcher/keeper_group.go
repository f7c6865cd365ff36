package launcher

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/membership"
)

// role is this keeper's part among all.
func (k *keeper) role() control.Role {
	g := k.group.Load()
	alone := g == nil || g.Leader() == ""
	switch {
	case k.leads.Load():
		return control.Leads
	case !k.knows.Load():
		return control.Absent
	case alone && time.Since(time.Unix(0, k.led.Load())) < wayward:
		return control.Leaderless
	case alone && k.sees():
		return control.Absent // another has its place, and what it knows is old
	}
	return control.Follows
}

// handOver has another keeper lead before this one leaves, so that they need not miss it.
func (k *keeper) handOver(ctx context.Context) {
	if k.leads.Load() && k.spec.Wanted > 1 && !k.isOver() {
		ctx, cancel := context.WithTimeout(ctx, proposeWithin)
		defer cancel()
		k.metrics.HandOver()
		if k.group.Load().Transfer(ctx) != nil { // they elect one, once it has gone
			k.write(true)
		}
	}
}

// resigned says whether the others go on without this keeper, which has told them that it
// leaves: until then it counts for their majority. Where it leads again it sees to that itself.
func (k *keeper) resigned(ctx context.Context) bool {
	if _, counts := k.group.Load().Members()[k.self]; !counts {
		return true
	}
	if k.leads.Load() && k.changing.TryLock() {
		defer k.changing.Unlock()
		ctx, cancel := context.WithTimeout(ctx, proposeWithin)
		defer cancel()
		k.supersede(ctx, k.self, true)
	}
	return false
}

// isLastOn says whether no other keeper is left and this one is on the host of an agent, so
// that the job can't go on when that host is gone.
func (k *keeper) isLastOn(agent string) bool {
	members := k.group.Load().Members()
	if _, is := members[k.self]; !is || len(members) > 1 {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if agent == k.self || k.job == nil {
		return agent == k.self
	}
	return k.job.HostOf(agent) == hostOfKeeper(k.self)
}

// othersLeave reports whether all other keepers are gone or about to leave, as when a whole cluster shuts down.
// Nobody can take this keeper's place then.
func (k *keeper) othersLeave() bool { return len(*k.present.Load()) <= 1 }

// votes reports whether this keeper is a voter of a group that has a leader, or had one a moment ago.
func (k *keeper) votes() bool {
	g := k.group.Load()
	return slices.Contains(g.Voters(), k.self) && (g.Leader() != "" || time.Since(time.Unix(0, k.led.Load())) < leaveWithin)
}

// lastLeaves is that the host of the last keeper is about to go.
func (k *keeper) lastLeaves() job.Event {
	return job.DrainAsked{Host: hostOfKeeper(k.self), By: "its agent was asked to end", Leaves: true, Last: true}
}

// follow tells when this keeper leads, and when no more.
func (k *keeper) follow(ctx context.Context, turns chan<- bool) {
	tell := func(lead bool) bool {
		select {
		case turns <- lead:
			return true
		case <-ctx.Done():
			return false
		}
	}
	for {
		term, err := k.group.Load().Lead(ctx)
		if err != nil {
			return // the keeper ends
		}
		k.write(true) // before any record, because the first to lead empties the file
		k.leads.Store(true)
		_ = k.hub.Turn() // else who waits asks again after its bound
		if !tell(true) {
			return
		}
		select {
		case <-term.Done():
		case <-ctx.Done():
			return
		}
		k.leads.Store(false)
		k.write(false)
		if !tell(false) {
			return
		}
	}
}

// succeed begins to lead: it tells the others what happened while nobody led.
func (k *keeper) succeed(ctx context.Context) {
	k.mu.Lock()
	gone := make(map[string]string, len(k.gone))
	for host, why := range k.gone {
		gone[host] = why
	}
	k.mu.Unlock()
	for host, why := range gone {
		k.lost(ctx, host, why)
	}
	_ = k.propose(job.Tick{}) // something may be overdue
}

// sight takes in what gossip says of a host.
func (k *keeper) sight(ctx context.Context, h membership.Sighting) {
	why := ""
	name, keeps := strings.CutPrefix(h.Host, keeperPrefix)
	switch {
	case h.State == rendezvous.Dead, h.State == rendezvous.Suspect && keeps: // other keepers know all that a paused one does
		why = job.Unanswered
	case h.State == rendezvous.Leaving:
		why = agentLeft
	}
	defer k.tellPauses()
	k.mu.Lock()
	if keeps {
		k.sighted[name] = true
	}
	delete(k.paused, h.Host)
	if h.State == rendezvous.Suspect && !keeps {
		k.paused[h.Host] = true
	}
	if why != "" {
		k.gone[h.Host] = why
	} else {
		delete(k.gone, h.Host)
	}
	k.meet()
	k.mu.Unlock()
	if why != "" && k.leads.Load() {
		k.lost(ctx, h.Host, why)
	}
}

// tellPauses makes the job agree with this keeper's gossip on which hosts are paused, if this keeper leads.
// It compares instead of forwarding, so an event that was lost in an election is made up for.
func (k *keeper) tellPauses() {
	var news []job.HostPaused
	k.mu.Lock()
	if k.job != nil && k.leads.Load() && !k.isOver() {
		known := k.job.PausedAgents()
		for _, agent := range known {
			if _, gone := k.gone[agent]; !k.paused[agent] && !gone {
				news = append(news, job.HostPaused{Host: agent, Over: true})
			}
		}
		for agent := range k.paused {
			if !slices.Contains(known, agent) && k.job.Uses(agent) {
				news = append(news, job.HostPaused{Host: agent})
			}
		}
	}
	k.mu.Unlock()
	for _, e := range news {
		_ = k.propose(e) // or the next call does
	}
}

// agentLeft is why a host is gone that has said that it goes.
const agentLeft = "its agent has left"

// lost tells the others that a host is gone, or has another keeper take the place of one
// that is.
func (k *keeper) lost(ctx context.Context, host, why string) {
	name, keeps := strings.CutPrefix(host, keeperPrefix)
	if !keeps {
		_ = k.propose(job.HostLost{Host: host, Why: why}) // or the next to lead does
		return
	}
	k.changes.Go(func() {
		k.changing.Lock()
		defer k.changing.Unlock()
		ctx, cancel := context.WithTimeout(ctx, changeWithin)
		defer cancel()
		k.supersede(ctx, name, why == agentLeft)
	})
}

// supersede has a keeper that is not one of the group yet take the place of another. One that leaves is
// taken out even without a successor, and before it who has died: those that are left are to be a majority.
func (k *keeper) supersede(ctx context.Context, name string, leaves bool) {
	g := k.group.Load()
	if _, is := g.Members()[name]; !is {
		return
	}
	k.reseat(ctx, nil, name)
	members := g.Members()
	if _, is := members[name]; !is || !leaves {
		return
	}
	for other := range members {
		if other != name && k.isGone(keeperPrefix+other) && g.Remove(ctx, other) != nil {
			return
		}
	}
	_ = g.Remove(ctx, name) // else the next to lead does
}

// keeperPrefix is before a host's name where it is its keeper that gossips.
const keeperPrefix = "keeper."

func (k *keeper) isGone(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, gone := k.gone[name]
	return gone
}

// sees says whether another keeper is there. After a partition their brokers meet again before gossip does.
func (k *keeper) sees() bool {
	return k.routes() > 0 || slices.ContainsFunc(*k.present.Load(), func(o keeperAddr) bool { return o.Host != k.self && !k.isGone(keeperPrefix+o.Host) })
}

// brokers is where the agents and ranks of a host connect to. A broker that is alone for the moment is
// named twice, because only a client of several brokers ends when nobody leads.
func (k *keeper) brokers(host string) string {
	there := *k.present.Load()
	if len(there) == 1 && k.spec.Wanted > 1 {
		there = slices.Repeat(there, 2)
	}
	return there.brokers(host)
}

// keepers tells who keeps the job.
func (k *keeper) keepers() control.Keepers {
	all := control.Keepers{End: k.server.EventLog.Ending()}
	if g := k.group.Load(); g != nil {
		all.Leader = hostOfKeeper(g.Leader())
		for _, name := range g.Voters() {
			all.Hosts = append(all.Hosts, hostOfKeeper(name))
		}
		slices.Sort(all.Hosts)
		all.PIDs = k.pids()
	}
	return all
}

// pids are the processes of the keepers that vote and aren't known to be gone, unless one is being replaced.
func (k *keeper) pids() map[string]int {
	if !k.changing.TryLock() {
		return nil
	}
	defer k.changing.Unlock()
	pids, voters := map[string]int{}, k.group.Load().Voters()
	for _, o := range *k.present.Load() {
		if slices.Contains(voters, o.Host) {
			pids[hostOfKeeper(o.Host)] = o.PID
		}
	}
	return pids
}
