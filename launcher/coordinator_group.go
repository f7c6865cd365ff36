package launcher

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/membership"
)

// role returns this replica's role in the Raft group, which determines whether it answers control plane requests.
func (k *coordinator) role() control.Role {
	g := k.group.Load()
	alone := g == nil || g.Leader() == ""
	switch {
	case k.leads.Load():
		return control.Leads
	case !k.hasState.Load():
		return control.Absent
	case alone && time.Since(time.Unix(0, k.led.Load())) < leaderGrace:
		return control.Leaderless
	case alone && k.sees():
		return control.Absent // it has been replaced, and its state is stale
	}
	return control.Follows
}

// handOver transfers leadership before this replica exits, which avoids an election timeout.
func (k *coordinator) handOver(ctx context.Context) {
	if k.leads.Load() && k.spec.Wanted > 1 && !k.isOver() {
		ctx, cancel := context.WithTimeout(ctx, proposeWithin)
		defer cancel()
		k.metrics.HandOver()
		if k.group.Load().Transfer(ctx) != nil { // on failure, an election follows this replica's exit
			k.write(true)
		}
	}
}

// resigned reports whether this replica, which is shutting down, has been removed from the Raft group. Until then
// it counts toward the quorum. If this replica is still the leader, the call also tries to perform that removal.
func (k *coordinator) resigned(ctx context.Context) bool {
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

// isLastOn reports whether this replica is the only member of the Raft group and runs on the same host as the named
// agent. If so, the job can't survive the loss of that host.
func (k *coordinator) isLastOn(agent string) bool {
	members := k.group.Load().Members()
	if _, is := members[k.self]; !is || len(members) > 1 {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if agent == k.self || k.job == nil {
		return agent == k.self
	}
	return k.job.HostOf(agent) == hostOfReplica(k.self)
}

// othersLeave reports whether all other replicas are gone or leaving, as when a whole cluster shuts down. This
// replica can't be replaced then.
func (k *coordinator) othersLeave() bool { return len(*k.present.Load()) <= 1 }

// votes reports whether this replica is a voter in the Raft group, and the group has a leader or had one within
// leaveWithin.
func (k *coordinator) votes() bool {
	g := k.group.Load()
	return slices.Contains(g.Voters(), k.self) && (g.Leader() != "" || time.Since(time.Unix(0, k.led.Load())) < leaveWithin)
}

// lastLeaves returns the drain event that tells the job that the host of its last coordinator replica is shutting
// down.
func (k *coordinator) lastLeaves() job.Event {
	return job.DrainAsked{Host: hostOfReplica(k.self), By: "its agent was asked to stop", Leaves: true, Last: true}
}

// follow reports this replica's Raft leadership changes on the channel turns: true when it becomes the leader, and
// false when it loses leadership. It also turns the leader-only output on and off.
func (k *coordinator) follow(ctx context.Context, turns chan<- bool) {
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
			return // the replica is exiting
		}
		k.write(true) // before any record, because the first to lead empties the file
		k.leads.Store(true)
		_ = k.hub.Turn() // on failure, waiting clients retry after their timeout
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

// takeOver runs when this replica becomes the leader. It commits the host losses that occurred while there was no
// leader.
func (k *coordinator) takeOver(ctx context.Context) {
	k.mu.Lock()
	gone := make(map[string]string, len(k.gone))
	for host, why := range k.gone {
		gone[host] = why
	}
	k.mu.Unlock()
	for host, why := range gone {
		k.lost(ctx, host, why)
	}
	_ = k.propose(job.Tick{}) // a timer may be overdue
}

// onGossip handles a report from the gossip failure detector that an agent or a coordinator replica has changed
// state.
func (k *coordinator) onGossip(ctx context.Context, h membership.Sighting) {
	why := ""
	name, keeps := strings.CutPrefix(h.Host, coordinatorPrefix)
	defer k.commitSilences()
	k.mu.Lock()
	if keeps {
		k.sighted[name] = true
	}
	delete(k.silent, h.Host)
	switch e := eventOfSighting(h).(type) {
	case job.HostLost:
		why = e.Why
	case job.HostPaused:
		if !e.Over && keeps { // a silent replica is replaceable: the others have its state
			why = job.Unanswered
		} else if !e.Over {
			k.silent[h.Host] = e
		}
	}
	if why != "" {
		k.gone[h.Host] = why
	} else {
		delete(k.gone, h.Host)
	}
	k.updatePresent()
	k.mu.Unlock()
	if why != "" && k.leads.Load() {
		k.lost(ctx, h.Host, why)
	}
}

// commitSilences updates the job's set of silent hosts to match gossip, if this replica is the leader. It compares
// states instead of forwarding events, so an event lost during an election does no harm.
func (k *coordinator) commitSilences() {
	var news []job.HostPaused
	k.mu.Lock()
	if k.job != nil && k.leads.Load() && !k.isOver() {
		paused, unreachable := k.job.PausedAgents(), k.job.UnreachableAgents()
		for _, agent := range slices.Concat(paused, unreachable) {
			if _, silent := k.silent[agent]; !silent && k.gone[agent] == "" {
				news = append(news, job.HostPaused{Host: agent, Over: true})
			}
		}
		for agent, e := range k.silent {
			known := paused
			if e.Unreachable {
				known = unreachable
			}
			if !slices.Contains(known, agent) && k.job.Uses(agent) {
				news = append(news, e)
			}
		}
	}
	k.mu.Unlock()
	for _, e := range news {
		_ = k.propose(e) // the next call retries
	}
}

// agentLeft is the reason recorded for a host that announced its departure.
const agentLeft = "its agent has left"

// lost handles an agent or coordinator replica that gossip has reported as gone. For an agent, it commits a
// HostLost event. For a replica, it starts a membership change that replaces the replica.
func (k *coordinator) lost(ctx context.Context, host, why string) {
	name, keeps := strings.CutPrefix(host, coordinatorPrefix)
	if !keeps {
		_ = k.propose(job.HostLost{Host: host, Why: why}) // on failure, the next leader does it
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

// supersede replaces the named coordinator replica in the Raft group with a standby replica. The parameter "leaves"
// means that the named replica is shutting down, so it is removed even if there is no standby. In that case, dead
// members are removed first, so that the remaining members still have a quorum.
func (k *coordinator) supersede(ctx context.Context, name string, leaves bool) {
	g := k.group.Load()
	if _, is := g.Members()[name]; !is {
		return
	}
	k.reconfigure(ctx, nil, name)
	members := g.Members()
	if _, is := members[name]; !is || !leaves {
		return
	}
	for other := range members {
		if other != name && k.isGone(coordinatorPrefix+other) && g.Remove(ctx, other) != nil {
			return
		}
	}
	_ = g.Remove(ctx, name) // on failure, the next leader does it
}

// coordinatorPrefix distinguishes a coordinator replica's gossip name from that of the agent on the same host.
const coordinatorPrefix = "keeper."

func (k *coordinator) isGone(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, gone := k.gone[name]
	return gone
}

// sees reports whether another coordinator replica is reachable, according to either gossip or the connections
// between the replicas' brokers. Those connections recover from a partition sooner than gossip does.
func (k *coordinator) sees() bool {
	return k.routes() > 0 || slices.ContainsFunc(*k.present.Load(), func(o coordinatorAddr) bool {
		return o.Host != k.self && !k.isGone(coordinatorPrefix+o.Host)
	})
}

// brokers returns the comma-separated addresses of the message brokers to which a host's agents and ranks connect.
// Each live coordinator replica runs one broker.
//
// If the job should have several replicas but only one is left, its address is listed twice. A client that is given
// a single address assumes an unreplicated job, which always has a leader, and would keep waiting when there is
// none.
func (k *coordinator) brokers(host string) string {
	there := *k.present.Load()
	if len(there) == 1 && k.spec.Wanted > 1 {
		there = slices.Repeat(there, 2)
	}
	return there.brokers(host)
}

// replicas returns the job's Raft leader and the hosts and PIDs of its voters, for clients that query them.
func (k *coordinator) replicas() control.Keepers {
	all := control.Keepers{End: k.server.EventLog.Ending()}
	if g := k.group.Load(); g != nil {
		all.Leader = hostOfReplica(g.Leader())
		for _, name := range g.Voters() {
			all.Hosts = append(all.Hosts, hostOfReplica(name))
		}
		slices.Sort(all.Hosts)
		all.PIDs = k.pids()
	}
	return all
}

// pids returns the process IDs of the Raft voters that are not known to be gone, by host. It returns nil during a
// membership change.
func (k *coordinator) pids() map[string]int {
	if !k.changing.TryLock() {
		return nil
	}
	defer k.changing.Unlock()
	pids, voters := map[string]int{}, k.group.Load().Voters()
	for _, o := range *k.present.Load() {
		if slices.Contains(voters, o.Host) {
			pids[hostOfReplica(o.Host)] = o.PID
		}
	}
	return pids
}
