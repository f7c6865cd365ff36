package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/launcher/internal/replica"
)

// Raft can't tell whether a majority of replicas has died or is only partitioned away. The cluster's agents can,
// because each one counts the replica processes on its host. A replica without a leader broadcasts a status request
// (a roll call) and compares the number of responses with the agents' count. If all live replicas have responded
// and are too few for a quorum, the one with the newest log continues alone and adds new replicas.
//
// That log may lack the last decisions of the dead replicas. Recovery therefore waits until the job's agents have
// exited because their leases expired, and the job resumes from its checkpoint.
const (
	rollSubject = "keepers.roll" // needs no job name, because brokers serve a single job
	rollFor     = time.Second    // how long to collect responses
)

// Presence describes a job's processes and slots on one host, as reported by the host's cluster agent.
type Presence struct {
	Keepers int // live coordinator processes, responsive or not
	Slots   int
	Ended   bool // the host has the job's verdict
}

// replicaStatus is a coordinator replica's response to a roll call, which is a broadcast that finds the live
// replicas when there is no Raft leader.
type replicaStatus struct {
	Name  string
	Led   bool // it knows of a leader
	Ended bool // it knows that the job has ended
	Log   replica.Position
}

// heir returns the name of the coordinator replica that may take over the job alone after the Raft quorum has died,
// or "" if none may. roll holds the responses of the live replicas, census the cluster agents' process counts by
// host, and hosts the hosts that might run a replica.
func heir(roll []replicaStatus, census map[string]Presence, hosts []string) string {
	answered, alive := map[string]int{}, map[string]bool{}
	for _, s := range roll {
		answered[hostOfReplica(s.Name)]++
		alive[s.Name] = true
	}
	if len(roll) == 0 || anyLed(roll) {
		return ""
	}
	newest := slices.MaxFunc(roll, func(a, b replicaStatus) int { return cmp.Or(a.Log.Compare(b.Log), cmp.Compare(a.Name, b.Name)) })
	hosts = slices.AppendSeq(slices.Clone(hosts), maps.Keys(census))
	votes := 0
	for _, name := range newest.Log.Voters {
		hosts = append(hosts, hostOfReplica(name))
		if alive[name] {
			votes++
		}
	}
	for _, host := range hosts {
		if p, told := census[host]; !told || p != (Presence{Keepers: answered[host]}) {
			return ""
		}
	}
	if newest.Log.Index == 0 || 2*votes > len(newest.Log.Voters) {
		return ""
	}
	return newest.Name
}

func anyLed(roll []replicaStatus) bool {
	return slices.ContainsFunc(roll, func(s replicaStatus) bool { return s.Led })
}

// awaited tells a standby replica, which has no Raft log yet, whether it may still be needed. roll holds the
// statuses of the live replicas. member is true if one of them is a Raft member, which could add the standby to the
// group. ended is true if the job has ended.
func awaited(roll []replicaStatus) (member, ended bool) {
	for _, s := range roll {
		member, ended = member || s.Log.Index > 0, ended || s.Ended
	}
	return member, ended
}

// answerRoll makes this replica respond to other replicas' status broadcasts (see callRoll) for the lifetime of its
// broker connection.
func (k *coordinator) answerRoll() error {
	_, err := k.nc.Subscribe(rollSubject, func(m *nats.Msg) {
		g := k.group.Load()
		if own, err := json.Marshal(replicaStatus{k.self, g.Leader() != "", k.isOver(), g.Position()}); err == nil {
			_ = m.Respond(own) // the caller retries
		}
	})
	return err
}

// callRoll broadcasts a status request to all coordinator replicas, including this one, and returns the responses
// that arrive within rollFor.
func (k *coordinator) callRoll(ctx context.Context) (roll []replicaStatus) {
	ctx, cancel := context.WithTimeout(ctx, rollFor)
	defer cancel()
	answers, err := k.nc.SubscribeSync(k.nc.NewInbox())
	if err != nil {
		return nil
	}
	defer func() { _ = answers.Unsubscribe() }() // otherwise it is closed with the connection
	if k.nc.PublishRequest(rollSubject, answers.Subject, nil) != nil {
		return nil
	}
	for {
		var s replicaStatus
		if m, err := answers.NextMsgWithContext(ctx); err != nil || json.Unmarshal(m.Data, &s) != nil {
			return roll
		}
		roll = append(roll, s)
	}
}

// watchQuorum recovers the job if a majority of its coordinator replicas dies. On a standby replica, it instead
// checks whether the standby is still needed. It runs until ctx is done.
func (k *coordinator) watchQuorum(ctx context.Context) {
	if k.l.Reach.Census == nil || k.spec.Wanted < 2 {
		return
	}
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	var hosts []string // hosts where a partitioned leader may have started replicas
	for asked := (time.Time{}); !k.isOver(); {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		within, cancel := context.WithTimeout(ctx, changeWithin)
		switch g := k.group.Load(); {
		case !k.hasState.Load():
			member, ended := awaited(k.callRoll(within))
			k.orphaned.Store(!member)
			k.spare.Store(ended || k.spare.Load())
		case g.Leader() != "" && time.Since(asked) > rosterEvery:
			if there, err := k.l.Reach.Roster(within); err == nil && g.Leader() != "" {
				hosts, asked = there, time.Now()
			}
		case time.Since(time.Unix(0, k.led.Load())) > leaderGrace:
			k.inherit(within, hosts)
		}
		cancel()
	}
}

// inherit recovers from the death of a majority of the replicas, by making this replica the only member of the Raft
// group. It does nothing unless the function heir selects this replica.
func (k *coordinator) inherit(ctx context.Context, hosts []string) {
	// Take the census first. If a replica dies before the roll call, the counts then differ, and the next call
	// decides.
	census, err := k.l.Reach.Census(ctx, k.l.job)
	roll := k.callRoll(ctx)
	k.orphaned.Store(!anyLed(roll))
	if err != nil || heir(roll, census, hosts) != k.self || k.group.Load().Recover() != nil {
		return
	}
	k.l.out.Warn(fmt.Sprintf("the job's coordinator replicas lost their quorum: the one on %s takes over and starts new ones", hostOfReplica(k.self)))
}
