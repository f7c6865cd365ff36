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

// A hostTracker tracks the changing set of cluster hosts for a running job.
type hostTracker struct {
	key  string   // path of the cluster key
	self string   // path of this executable
	on   []string // labels that a host needs in order to run ranks

	refused func(error) // called when a job agent fails to start; may be nil

	mu     sync.Mutex
	client *cluster.Client // the most recent view of the cluster; nil at first
	ask    []string        // agent addresses, with the most recent responder first
	kept   time.Time       // when all free slots were last found to be reserved for queued jobs
}

// keptFor is how long a hostTracker assumes that all free slots are still reserved for queued jobs before it checks
// again. Each check queries every host.
const keptFor = 5 * time.Second

// newHostTracker returns a tracker that starts from client's view of the cluster or, if client is nil, from this
// host's agent.
func newHostTracker(client *cluster.Client, key string) *hostTracker {
	r := &hostTracker{key: key, client: client}
	r.self, _ = runningExecutable() // on error, the agents reject the mismatched executable and report it
	return r
}

// runningExecutable returns a path to this executable that stays valid even if the file is replaced.
func runningExecutable() (string, error) {
	if _, err := os.Stat("/proc/self/exe"); err == nil {
		return "/proc/self/exe", nil
	}
	return itself()
}

// look returns the cluster's hosts that have free slots, a compatible gorun version and the labels that the job
// requires.
func (r *hostTracker) look(ctx context.Context) (free []hosts.Host, err error) {
	all, err := r.all(ctx)
	for _, h := range all {
		if h.Free > 0 && r.known().Suits(h) && h.Has(r.on) {
			free = append(free, hosts.Host{Name: h.Name, Slots: h.Free})
		}
	}
	return free, err
}

// spare returns the free slots that the job may grow into: those that look returns, minus any that are reserved for
// queued jobs.
func (r *hostTracker) spare(ctx context.Context) (free []hosts.Host, err error) {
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

// undrained returns the names of the hosts that are not drained and have a compatible gorun version. Any of them
// can run a detached job's coordinator.
func (r *hostTracker) undrained(ctx context.Context) (names []string, err error) {
	all, err := r.all(ctx)
	for _, h := range all {
		if !h.Drained && r.known().Suits(h) {
			names = append(names, h.Name)
		}
	}
	return names, err
}

// shrink reduces the slots that a job agent holds on a host to the given number, so that other jobs can use the
// rest. It sends the request to the host's cluster agent.
func (r *hostTracker) shrink(ctx context.Context, host, job, agent string, slots int) error {
	if _, err := r.all(ctx); err != nil {
		return err
	}
	return r.known().Shrink(ctx, host, job, agent, slots)
}

// census asks every host which processes of a job it is running.
func (r *hostTracker) census(ctx context.Context, job string) (map[string]launcher.Presence, error) {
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

// vacated waits until a job holds no slots on the given hosts.
func (r *hostTracker) vacated(ctx context.Context, job string, hosts []string) {
	if _, err := r.all(ctx); err == nil { // if no agent responds, there is nothing to wait for
		r.known().Vacated(ctx, job, hosts)
	}
}

// all returns the cluster's hosts, according to the first agent that responds.
func (r *hostTracker) all(ctx context.Context) ([]cluster.HostInfo, error) {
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
		found, err = findCluster(ctx, nil, r.key, r.self)
	}
	for i := 0; i < len(r.ask) && found == nil; i++ {
		addr := r.ask[i]
		if found, err = findCluster(ctx, []string{addr}, r.key, r.self); err == nil {
			r.ask = slices.Insert(slices.Delete(r.ask, i, i+1), 0, addr)
		}
	}
	if err != nil {
		return nil, err
	}
	r.client = found
	return found.Hosts(), nil
}

func (r *hostTracker) known() *cluster.Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.client
}

// each returns a function that starts a job agent (the process that runs a job's ranks) on a cluster host. If
// lasting is set, the job agent outlives this process, as a detached job requires.
func (r *hostTracker) each(lasting bool) launcher.Boot {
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

// keep starts a detached job's coordinator on the host names[0]. The coordinator takes no slots, even if the job
// has ranks there.
func (r *hostTracker) keep(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
	return r.each(true)(ctx, names, []int{0}, config)
}

// addr returns the IP address that a host's agent advertises.
func (r *hostTracker) addr(host string) (string, error) {
	for _, h := range r.known().Hosts() {
		if h.Name == host {
			addr, _, err := net.SplitHostPort(h.Addr)
			return addr, err
		}
	}
	return "", nil
}

// lasting returns the callbacks with which a detached job's coordinator finds cluster hosts and starts job agents
// on them.
func (r *hostTracker) lasting() launcher.Reach {
	on := func(labels []string) launcher.Reach {
		r.on = labels
		return r.lasting()
	}
	return launcher.Reach{
		Look: r.look, Spare: r.spare, Shrink: r.shrink, Each: r.each(true),
		Keep: r.keep, Roster: r.undrained, Census: r.census, Vacated: r.vacated, On: on,
	}
}
