package hostsel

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
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// A hostTracker tracks the changing set of cluster hosts for a running job.
type hostTracker struct {
	key    string   // path of the cluster key
	self   string   // path of this executable
	labels []string // labels that a host needs in order to run ranks

	onStartFailure func(error) // called when a job agent fails to start; may be nil

	mu         sync.Mutex
	client     *cluster.Client // the most recent view of the cluster; nil at first
	agentAddrs []string        // agent addresses, with the most recent responder first
	reservedAt time.Time       // when all free slots were last found to be reserved for queued jobs
}

// reservedTTL is how long a hostTracker assumes that all free slots are still reserved for queued jobs before it checks
// again. Each check queries every host.
const reservedTTL = 5 * time.Second

// newHostTracker returns a tracker that starts from client's view of the cluster or, if client is nil, from this
// host's agent.
func newHostTracker(client *cluster.Client, key string) *hostTracker {
	t := &hostTracker{key: key, client: client}
	t.self, _ = runningExecutable() // on error, the agents reject the mismatched executable and report it
	return t
}

// runningExecutable returns a path to this executable that stays valid even if the file is replaced.
func runningExecutable() (string, error) {
	if _, err := os.Stat("/proc/self/exe"); err == nil {
		return "/proc/self/exe", nil
	}
	return cli.Executable()
}

// freeHosts returns the cluster's hosts that have free slots, a compatible gorun version and the labels that the job
// requires.
func (t *hostTracker) freeHosts(ctx context.Context) (free []hosts.Host, err error) {
	all, err := t.refresh(ctx)
	for _, h := range all {
		if h.Free > 0 && t.currentClient().Suits(h) && h.Has(t.labels) {
			free = append(free, hosts.Host{Name: h.Name, Slots: h.Free})
		}
	}
	return free, err
}

// unreservedHosts returns the free slots that the job may grow into: those that freeHosts returns, minus any that are
// reserved for queued jobs.
func (t *hostTracker) unreservedHosts(ctx context.Context) (free []hosts.Host, err error) {
	if free, err = t.freeHosts(ctx); err != nil || len(free) == 0 {
		return free, err
	}
	t.mu.Lock()
	kept := time.Since(t.reservedAt) < reservedTTL
	t.mu.Unlock()
	if kept {
		return nil, nil
	}
	waiting, open := t.currentClient().Queue(ctx).Line()
	if len(waiting) == 0 {
		return free, nil
	}
	for i := range free {
		free[i].Slots = min(free[i].Slots, openSlots(open, free[i].Name))
	}
	free = slices.DeleteFunc(free, func(h hosts.Host) bool { return h.Slots == 0 })
	if len(free) == 0 {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.reservedAt = time.Now()
	}
	return free, nil
}

// undrained returns the names of the hosts that are not drained and have a compatible gorun version. Any of them
// can run a detached job's coordinator.
func (t *hostTracker) undrained(ctx context.Context) (names []string, err error) {
	all, err := t.refresh(ctx)
	for _, h := range all {
		if !h.Drained && t.currentClient().Suits(h) {
			names = append(names, h.Name)
		}
	}
	return names, err
}

// shrink reduces the slots that a job agent holds on a host to the given number, so that other jobs can use the
// rest. It sends the request to the host's cluster agent.
func (t *hostTracker) shrink(ctx context.Context, host, job, agent string, slots int) error {
	if _, err := t.refresh(ctx); err != nil {
		return err
	}
	return t.currentClient().Shrink(ctx, host, job, agent, slots)
}

// jobProcesses asks every host which processes of a job it is running.
func (t *hostTracker) jobProcesses(ctx context.Context, job string) (map[string]launcher.Presence, error) {
	if _, err := t.refresh(ctx); err != nil {
		return nil, err
	}
	told, err := t.currentClient().Census(ctx, job)
	all := map[string]launcher.Presence{}
	for host, p := range told {
		all[host] = launcher.Presence(p)
	}
	return all, err
}

// waitVacated waits until a job holds no slots on the given hosts.
func (t *hostTracker) waitVacated(ctx context.Context, job string, hosts []string) {
	if _, err := t.refresh(ctx); err == nil { // if no agent responds, there is nothing to wait for
		t.currentClient().Vacated(ctx, job, hosts)
	}
}

// refresh returns the cluster's hosts, according to the first agent that responds.
func (t *hostTracker) refresh(ctx context.Context) ([]cluster.HostInfo, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.client != nil {
		for _, h := range t.client.Hosts() {
			if !slices.Contains(t.agentAddrs, h.Addr) {
				t.agentAddrs = append(t.agentAddrs, h.Addr)
			}
		}
	}
	var found *cluster.Client
	var err error
	if len(t.agentAddrs) == 0 || cluster.Here(steer.RuntimeFolder(os.LookupEnv)) {
		found, err = cli.FindCluster(ctx, nil, t.key, t.self)
	}
	for i := 0; i < len(t.agentAddrs) && found == nil; i++ {
		addr := t.agentAddrs[i]
		if found, err = cli.FindCluster(ctx, []string{addr}, t.key, t.self); err == nil {
			t.agentAddrs = slices.Insert(slices.Delete(t.agentAddrs, i, i+1), 0, addr)
		}
	}
	if err != nil {
		return nil, err
	}
	t.client = found
	return found.Hosts(), nil
}

func (t *hostTracker) currentClient() *cluster.Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.client
}

// agentStarter returns a function that starts a job agent (the process that runs a job's ranks) on a cluster host. If
// lasting is set, the job agent outlives this process, as a detached job requires.
func (t *hostTracker) agentStarter(lasting bool) launcher.Boot {
	return func(ctx context.Context, names []string, ranks []int, config []byte) (launcher.Booted, error) {
		boot := t.currentClient().Start
		if lasting {
			boot = t.currentClient().StartLasting
		}
		a, err := boot(ctx, names[0], ranks[0], config)
		if err != nil {
			if t.onStartFailure != nil {
				t.onStartFailure(err)
			}
			return nil, cli.ClusterRefusal(err)
		}
		return a, nil
	}
}

// startCoordinator starts a detached job's coordinator on the host names[0]. The coordinator takes no slots, even if
// the job has ranks there.
func (t *hostTracker) startCoordinator(ctx context.Context, names []string, _ []int, config []byte) (launcher.Booted, error) {
	return t.agentStarter(true)(ctx, names, []int{0}, config)
}

// addr returns the IP address that a host's agent advertises.
func (t *hostTracker) addr(host string) (string, error) {
	for _, h := range t.currentClient().Hosts() {
		if h.Name == host {
			addr, _, err := net.SplitHostPort(h.Addr)
			return addr, err
		}
	}
	return "", nil
}

// detachedReach returns the callbacks with which a detached job's coordinator finds cluster hosts and starts job agents
// on them.
func (t *hostTracker) detachedReach() launcher.Reach {
	on := func(labels []string) launcher.Reach {
		t.labels = labels
		return t.detachedReach()
	}
	return launcher.Reach{
		Look: t.freeHosts, Spare: t.unreservedHosts, Shrink: t.shrink, Each: t.agentStarter(true),
		Keep: t.startCoordinator, Roster: t.undrained, Census: t.jobProcesses, Vacated: t.waitVacated, On: on,
	}
}
