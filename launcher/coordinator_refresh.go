package launcher

import (
	"context"
	"encoding/json"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// Hosts are restarted, upgraded and drained while a job runs. The Raft leader therefore starts replacements for
// lost coordinator replicas, and ensures that a majority is never on hosts that are about to shut down. A new
// replica registers with a hello message, and receives the job's description (spec) in return:
//
//	start a replica ──► it sends a hello ──► the hello is committed ──► it receives the spec ──► it may vote
const (
	refreshEvery = time.Second      // interval between checks for missing replicas
	rosterEvery  = 5 * time.Second  // interval between checks for drained hosts
	keepAgain    = 10 * time.Second // delay before retrying a host
)

// refresh replaces lost or drained coordinator replicas, so that the job keeps the number that it started with. It
// acts only while this replica is the leader, and runs until ctx is done.
func (k *coordinator) refresh(ctx context.Context, config agentConfig) {
	if k.l.Reach.Roster == nil || k.spec.Wanted < 2 {
		return
	}
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	again, asked := map[string]time.Time{}, time.Time{}
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if !k.leads.Load() || k.isOver() || len(*k.present.Load()) >= k.spec.Wanted && time.Since(asked) < rosterEvery {
			continue
		}
		asked = time.Now()
		k.missUnsighted(ctx)
		within, cancel := context.WithTimeout(ctx, changeWithin)
		if there, err := k.l.Reach.Roster(within); err == nil { // on failure, the next tick retries
			k.changing.Lock()
			k.reconfigure(within, there, "")
			k.changing.Unlock()
			k.startReplica(ctx, there, again, config) // an upload of gorun may take longer than changeWithin
		}
		cancel()
	}
}

// missUnsighted marks replicas as gone if gossip has never reported them and they don't accept connections. Gossip
// can't detect the death of a replica that it never saw alive. Such a replica registered but died before it joined
// the gossip group, or before this replica did.
func (k *coordinator) missUnsighted(ctx context.Context) {
	for _, o := range *k.present.Load() {
		k.mu.Lock()
		known := k.sighted[o.Host] || o.Host == k.self
		k.mu.Unlock()
		if known {
			continue
		}
		if c, err := (&net.Dialer{Timeout: proposeWithin}).DialContext(ctx, "tcp", o.at(o.Gossip)); err == nil {
			_ = c.Close() // it is alive, perhaps still fetching the job's files
			continue
		}
		k.mu.Lock()
		if !k.sighted[o.Host] {
			k.gone[coordinatorPrefix+o.Host] = "it doesn't answer"
			k.updatePresent()
		}
		k.mu.Unlock()
	}
}

// startReplica starts one coordinator replica if the job has too few. Of the given usable hosts, it picks one that
// has no replica yet. The map holds the earliest time at which each host may be retried.
func (k *coordinator) startReplica(ctx context.Context, there []string, again map[string]time.Time, config agentConfig) {
	missing, kept := k.spec.Wanted, map[string]bool{}
	for _, o := range *k.present.Load() {
		if host := hostOfReplica(o.Host); slices.Contains(there, host) && !kept[host] {
			kept[host] = true
			missing--
			delete(again, host) // no backoff after the host's next restart
		}
	}
	for _, host := range there {
		if missing <= 0 || kept[host] || time.Now().Before(again[host]) {
			continue
		}
		again[host] = time.Now().Add(keepAgain)
		config.Host, config.Agent, config.Broker, config.Keeper = host, host+replicaSuffixMark+nonce(), k.l.brokers(host), true
		text, err := json.Marshal(config)
		if err != nil {
			panic("launcher: " + err.Error()) // strings and bytes always marshal
		}
		b, err := k.l.Reach.Keep(ctx, []string{host}, []int{0}, append(text, '\n'))
		if err != nil {
			continue // try another host, or retry later
		}
		if left, ok := b.(Lasting); ok {
			_ = left.Leave() // gossip detects it if the replica is lost
		}
		return
	}
}

// replicaSuffixMark separates the host name from the suffix that distinguishes successive replicas on a host.
const replicaSuffixMark = "~"

func hostOfReplica(name string) string {
	host, _, _ := strings.Cut(name, replicaSuffixMark)
	return host
}

// welcome handles the hello message of a coordinator replica that was started after the job began. It adds the
// replica to the list and sends it the job's description. It is called with mu held.
func (k *coordinator) welcome(n control.AgentNews) {
	if n.Host == k.self {
		k.entered, k.stale = true, false
		return
	}
	var at coordinatorAddr
	if !k.entered || json.Unmarshal([]byte(n.Hello.Addr), &at) != nil || slices.Contains(k.spec.Keepers, at) {
		return
	}
	k.spec.Keepers = append(slices.Clone(k.spec.Keepers), at)
	k.updatePresent()
	spec := k.spec
	spec.First, spec.Keepers = 0, *k.present.Load()
	order, err := json.Marshal(spec)
	if err != nil {
		panic("launcher: " + err.Error()) // the spec was decoded from JSON
	}
	k.agents.Order(n.Host, control.AgentOrder{Keep: order})
}

// updatePresent recomputes the list of live replicas. It is called with mu held.
func (k *coordinator) updatePresent() {
	there := slices.DeleteFunc(slices.Clone(k.spec.Keepers), func(o coordinatorAddr) bool {
		_, gone := k.gone[coordinatorPrefix+o.Host]
		return gone && o.Host != k.self
	})
	k.present.Store(&there)
}
