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

// Hosts are restarted, upgraded and drained while a job goes on. The keeper that leads has others started
// in the place of those that are gone, and sees to it that a majority is never on hosts that are about to go:
//
//	starts one on a host ──► it says hello ──► all know of it ──► it is told what to keep ──► it may vote
const (
	refreshEvery = time.Second      // looked for keepers that are missing
	rosterEvery  = 5 * time.Second  // for hosts that are drained
	keepAgain    = 10 * time.Second // until a host is tried again
)

// refresh has the job kept by as many hosts as at its start, as long as this keeper leads.
func (k *keeper) refresh(ctx context.Context, letter agentConfig) {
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
		if there, err := k.l.Reach.Roster(within); err == nil { // else there is another time
			k.changing.Lock()
			k.reseat(within, there, "")
			k.changing.Unlock()
			k.startKeeper(within, there, again, letter)
		}
		cancel()
	}
}

// missUnsighted takes keepers for gone that gossip has never told of and that don't listen. Gossip can't
// miss one that died between its hello and its joining, or before this one joined.
func (k *keeper) missUnsighted(ctx context.Context) {
	for _, o := range *k.present.Load() {
		k.mu.Lock()
		known := k.sighted[o.Host] || o.Host == k.self
		k.mu.Unlock()
		if known {
			continue
		}
		if c, err := (&net.Dialer{Timeout: proposeWithin}).DialContext(ctx, "tcp", o.at(o.Gossip)); err == nil {
			_ = c.Close() // it may still fetch the job's files
			continue
		}
		k.mu.Lock()
		if !k.sighted[o.Host] {
			k.gone[keeperPrefix+o.Host] = "it doesn't answer"
			k.meet()
		}
		k.mu.Unlock()
	}
}

// startKeeper starts a keeper where one is missing.
func (k *keeper) startKeeper(ctx context.Context, there []string, again map[string]time.Time, letter agentConfig) {
	missing, kept := k.spec.Wanted, map[string]bool{}
	for _, o := range *k.present.Load() {
		if host := hostOfKeeper(o.Host); slices.Contains(there, host) && !kept[host] {
			kept[host] = true
			missing--
			delete(again, host) // its next restart is no failure
		}
	}
	for _, host := range there {
		if missing <= 0 || kept[host] || time.Now().Before(again[host]) {
			continue
		}
		again[host] = time.Now().Add(keepAgain)
		letter.Host, letter.Agent, letter.Broker, letter.Keeper = host, host+keeperMark+nonce(), k.l.brokers(host), true
		text, err := json.Marshal(letter)
		if err != nil {
			panic("launcher: " + err.Error()) // words and bytes
		}
		b, err := k.l.Reach.Keep(ctx, []string{host}, []int{0}, append(text, '\n'))
		if err != nil {
			continue // another host, or another time
		}
		if left, ok := b.(Lasting); ok {
			_ = left.Leave() // gossip tells if it is lost just now
		}
		return
	}
}

// keeperMark stands between the name of a host and what tells its keeper from those before it.
const keeperMark = "~"

func hostOfKeeper(name string) string {
	host, _, _ := strings.Cut(name, keeperMark)
	return host
}

// welcome takes in a keeper that was started later, and tells it what to keep. It is called with mu held.
func (k *keeper) welcome(n control.AgentNews) {
	if n.Host == k.self {
		k.entered, k.stale = true, false
		return
	}
	var at keeperAddr
	if !k.entered || json.Unmarshal([]byte(n.Hello.Addr), &at) != nil || slices.Contains(k.spec.Keepers, at) {
		return
	}
	k.spec.Keepers = append(slices.Clone(k.spec.Keepers), at)
	k.meet()
	spec := k.spec
	spec.First, spec.Keepers = 0, *k.present.Load()
	order, err := json.Marshal(spec)
	if err != nil {
		panic("launcher: " + err.Error()) // it was told the same
	}
	k.agents.Order(n.Host, control.AgentOrder{Keep: order})
}

// meet notes which keepers are there. It is called with mu held.
func (k *keeper) meet() {
	there := slices.DeleteFunc(slices.Clone(k.spec.Keepers), func(o keeperAddr) bool {
		_, gone := k.gone[keeperPrefix+o.Host]
		return gone && o.Host != k.self
	})
	k.present.Store(&there)
}
