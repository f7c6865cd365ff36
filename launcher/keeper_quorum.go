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

	"github.com/gorun-ml/gorun/internal/replica"
)

// Raft can't tell a dead quorum from one that is cut off, but the hosts' agents can: they count processes.
// A keeper without a leader calls the roll, and compares who answers with that count. If all that live
// have answered and are no quorum, the one with the newest log goes on alone, and adds others.
//
// That log may lack the last decisions of the dead. So it waits until the job's agents have ended with
// their leases, and the job resumes from its checkpoint.
const (
	rollSubject = "keepers.roll" // the brokers serve one job
	rollFor     = time.Second    // for keepers to answer
)

// Presence is what a host has of one job, as the host's agent tells it.
type Presence struct {
	Keepers int // processes that live, whether they answer or not
	Slots   int
	Ended   bool // the host knows how the job has ended
}

// standing is a keeper's answer to the roll call.
type standing struct {
	Name  string
	Led   bool // it knows of a leader
	Ended bool // it knows that the job has
	Log   replica.Position
}

// heir is the keeper that may go on without a quorum; "" for none. hosts are those that may have a keeper.
func heir(roll []standing, census map[string]Presence, hosts []string) string {
	answered, alive := map[string]int{}, map[string]bool{}
	for _, s := range roll {
		answered[hostOfKeeper(s.Name)]++
		alive[s.Name] = true
	}
	if len(roll) == 0 || anyLed(roll) {
		return ""
	}
	newest := slices.MaxFunc(roll, func(a, b standing) int { return cmp.Or(a.Log.Compare(b.Log), cmp.Compare(a.Name, b.Name)) })
	hosts = slices.AppendSeq(slices.Clone(hosts), maps.Keys(census))
	votes := 0
	for _, name := range newest.Log.Voters {
		hosts = append(hosts, hostOfKeeper(name))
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

func anyLed(roll []standing) bool {
	return slices.ContainsFunc(roll, func(s standing) bool { return s.Led })
}

// awaited says what a roll call means to a standby, which has no log to tell it: whether a member is left
// that could add it, and whether the job has ended.
func awaited(roll []standing) (member, ended bool) {
	for _, s := range roll {
		member, ended = member || s.Log.Index > 0, ended || s.Ended
	}
	return member, ended
}

// answerRoll has this keeper answer roll calls as long as its connection lasts.
func (k *keeper) answerRoll() error {
	_, err := k.nc.Subscribe(rollSubject, func(m *nats.Msg) {
		g := k.group.Load()
		if own, err := json.Marshal(standing{k.self, g.Leader() != "", k.isOver(), g.Position()}); err == nil {
			_ = m.Respond(own) // else the caller asks again
		}
	})
	return err
}

// callRoll returns the keepers that answer in time, this one among them.
func (k *keeper) callRoll(ctx context.Context) (roll []standing) {
	ctx, cancel := context.WithTimeout(ctx, rollFor)
	defer cancel()
	answers, err := k.nc.SubscribeSync(k.nc.NewInbox())
	if err != nil {
		return nil
	}
	defer func() { _ = answers.Unsubscribe() }() // else it ends with the connection
	if k.nc.PublishRequest(rollSubject, answers.Subject, nil) != nil {
		return nil
	}
	for {
		var s standing
		if m, err := answers.NextMsgWithContext(ctx); err != nil || json.Unmarshal(m.Data, &s) != nil {
			return roll
		}
		roll = append(roll, s)
	}
}

// outlive has the job go on if its quorum dies, and a standby find out that it is not needed, until ctx ends.
func (k *keeper) outlive(ctx context.Context) {
	if k.l.Reach.Census == nil || k.spec.Wanted < 2 {
		return
	}
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	var hosts []string // where a leader that is cut off from here may have started keepers
	for asked := (time.Time{}); !k.isOver(); {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		within, cancel := context.WithTimeout(ctx, changeWithin)
		switch g := k.group.Load(); {
		case !k.knows.Load():
			member, ended := awaited(k.callRoll(within))
			k.orphaned.Store(!member)
			k.spare.Store(ended || k.spare.Load())
		case g.Leader() != "" && time.Since(asked) > rosterEvery:
			if there, err := k.l.Reach.Roster(within); err == nil && g.Leader() != "" {
				hosts, asked = there, time.Now()
			}
		case time.Since(time.Unix(0, k.led.Load())) > wayward:
			k.inherit(within, hosts)
		}
		cancel()
	}
}

// inherit makes this keeper the only member of the group, if it is the heir.
func (k *keeper) inherit(ctx context.Context, hosts []string) {
	// The census comes first: a keeper that dies between the two is then missed, and the next call decides.
	census, err := k.l.Reach.Census(ctx, k.l.job)
	roll := k.callRoll(ctx)
	k.orphaned.Store(!anyLed(roll))
	if err != nil || heir(roll, census, hosts) != k.self || k.group.Load().Recover() != nil {
		return
	}
	k.l.out.Warn(fmt.Sprintf("most of the job's keepers have died: the one on %s goes on, and starts others", hostOfKeeper(k.self)))
}
