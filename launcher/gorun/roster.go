package main

import (
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// roster is the hosts of a cluster for a job that runs: they come and go.
type roster struct {
	key  string   // file
	self string   // this gorun
	on   []string // labels of hosts that can take ranks

	refused func(error) // hears why an agent was not started; nil for nobody

	mu     sync.Mutex
	client *cluster.Client // what was known last; nil for nothing yet
	ask    []string        // agents, the one that answered last first
	kept   time.Time       // when all free slots were last found to be kept for others
}

// keptFor is how long free slots are taken to be kept for others: looking asks all hosts.
const keptFor = 5 * time.Second

// newRoster begins with what a client knows or, where that is nil, with this host's agent.
func newRoster(client *cluster.Client, key string) *roster {
	r := &roster{key: key, client: client}
	r.self, _ = running() // the agents refuse another, and say so
	return r
}

// running is a path to this program that leads to it when another has its place.
func running() (string, error) {
	if _, err := os.Stat("/proc/self/exe"); err == nil {
		return "/proc/self/exe", nil
	}
	return itself()
}

// look finds the hosts with free slots.
func (r *roster) look(ctx context.Context) (free []hosts.Host, err error) {
	all, err := r.all(ctx)
	for _, h := range all {
		if h.Free > 0 && r.known().Suits(h) && h.Has(r.on) {
			free = append(free, hosts.Host{Name: h.Name, Slots: h.Free})
		}
	}
	return free, err
}

// spare is look without the slots that others wait for.
func (r *roster) spare(ctx context.Context) (free []hosts.Host, err error) {
	if free, err = r.look(ctx); err != nil || len(free) == 0 {
		return free, err
	}
	r.mu.Lock()
	kept := time.Since(r.kept) < keptFor
	r.mu.Unlock()
	if kept {
		return nil, nil
	}
	waiting, open := r.known().Queue(ctx).Line()
	if len(waiting) == 0 {
		return free, nil
	}
	for i := range free {
		free[i].Slots = min(free[i].Slots, openOn(open, free[i].Name))
	}
	free = slices.DeleteFunc(free, func(h hosts.Host) bool { return h.Slots == 0 })
	if len(free) == 0 {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.kept = time.Now()
	}
	return free, nil
}

// undrained is the hosts that can keep a job.
func (r *roster) undrained(ctx context.Context) (names []string, err error) {
	all, err := r.all(ctx)
	for _, h := range all {
		if !h.Drained && r.known().Suits(h) {
			names = append(names, h.Name)
		}
	}
	return names, err
}

// shrink frees slots that a job has given back.
func (r *roster) shrink(ctx context.Context, host, job, agent string, slots int) error {
	if _, err := r.all(ctx); err != nil {
		return err
	}
	return r.known().Shrink(ctx, host, job, agent, slots)
}

// census asks all hosts what they have of a job.
func (r *roster) census(ctx context.Context, job string) (map[string]launcher.Presence, error) {
	if _, err := r.all(ctx); err != nil {
		return nil, err
	}
	told, err := r.known().Census(ctx, job)
	all := map[string]launcher.Presence{}
	for host, p := range told {
		all[host] = launcher.Presence(p)
	}
	return all, err
}

// vacated waits until a job has no slots of some hosts any more.
func (r *roster) vacated(ctx context.Context, job string, hosts []string) {
	if _, err := r.all(ctx); err == nil { // else there is nobody to have slots from
		r.known().Vacated(ctx, job, hosts)
	}
}

// all asks the first agent that answers for the hosts of the cluster.
func (r *roster) all(ctx context.Context) ([]cluster.HostInfo, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.client != nil {
		for _, h := range r.client.Hosts() {
			if !slices.Contains(r.ask, h.Addr) {
				r.ask = append(r.ask, h.Addr)
			}
		}
	}
	var found *cluster.Client
	var err error
	if len(r.ask) == 0 || cluster.Here(steer.RuntimeFolder(os.LookupEnv)) {
		found, err = find(ctx, nil, r.key, r.self)
	}
	for i := 0; i < len(r.ask) && found == nil; i++ {
		addr := r.ask[i]
		if found, err = find(ctx, []string{addr}, r.key, r.self); err == nil {
			r.ask = slices.Insert(slices.Delete(r.ask, i, i+1), 0, addr)
		}
	}
	if err != nil {
		return nil, err
	}
	r.client = found
	return found.Hosts(), nil
}

func (r *roster) known() *cluster.Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.client
}

// each has agents started on hosts, which outlive this process if they are to.
func (r *roster) each(lasting bool) launcher.Boot {
	return func(ctx context.Context, names []string, ranks []int, config []byte) (launcher.Booted, error) {
		boot := r.known().Start
		if lasting {
			boot = r.known().StartLasting
		}
		a, err := boot(ctx, names[0], ranks[0], config)
		if err != nil {
			if r.refused != nil {
				r.refused(err)
			}
			return nil, clusterRefusal(err)
		}
		return a, nil
	}
}

// keep has a keeper started on a host. It takes no slots, whatever ranks the job has there.
func (r *roster) keep(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
	return r.each(true)(ctx, names, []int{0}, config)
}

// addr is the address of a host's agent, which says itself where it listens.
func (r *roster) addr(host string) (string, error) {
	for _, h := range r.known().Hosts() {
		if h.Name == host {
			addr, _, err := net.SplitHostPort(h.Addr)
			return addr, err
		}
	}
	return "", nil
}

// lasting is how a keeper has agents started.
func (r *roster) lasting() launcher.Reach {
	on := func(labels []string) launcher.Reach {
		r.on = labels
		return r.lasting()
	}
	return launcher.Reach{
		Look: r.look, Spare: r.spare, Shrink: r.shrink, Each: r.each(true),
		Keep: r.keep, Roster: r.undrained, Census: r.census, Vacated: r.vacated, On: on,
	}
}
