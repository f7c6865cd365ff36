package launcher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/awake"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Booted is a job agent that was started on another host. It lives no longer than its
// launcher wants it to.
type Booted interface {
	Ended() <-chan struct{} // closed when it has ended
	Err() error             // why; nil where Close ended it
	Close() error           // ends it, and all that it has started
}

// Boot starts job agents on hosts, for so many ranks on each, and hands each the configuration, in
// whatever way hosts are reached.
type Boot func(ctx context.Context, names []string, ranks []int, config []byte) (Booted, error)

// Reach is how the agents of a job's other hosts come to be started.
type Reach struct {
	Each  Boot                              // on one host at a time: ssh, or an agent that is there
	All   Boot                              // on all at once: srun; nil for none
	Addr  func(host string) (string, error) // address to connect to; nil for the name itself
	Route func(host string) Route           // where ssh connects to; nil where each host has one name

	// Components gives each host's component of a heterogeneous Slurm job. All is called once for each
	// component. It is nil for other jobs.
	Components map[string]int

	// Arrived is the hosts that have come by themselves and have no agent, and a channel that is closed
	// when that changes; nil where hosts are asked instead.
	Arrived func() (idle []hosts.Host, changed <-chan struct{})

	// Look finds the hosts that can take ranks now, for a job that lacks some; nil for those of the list.
	Look func(ctx context.Context) ([]hosts.Host, error)
	// Spare is Look without the slots that others wait for, for a job that only grows; nil for Look.
	Spare func(ctx context.Context) ([]hosts.Host, error)
	// Shrink frees all but so many of the slots that an agent of a job has; nil where nobody counts them.
	Shrink func(ctx context.Context, host, job, agent string, slots int) error
	Queue  Queue // where the job waits for its slots; nil for one that doesn't

	Keep  Boot     // keepers of a detached job, that take no slots
	Hosts []string // that may keep one beside those with ranks
	// Agents is the addresses of some agents of the cluster, separated by commas; "" without a cluster.
	Agents string
	// Roster finds the hosts that could keep a job now, for one that has lost some; nil for none.
	Roster func(ctx context.Context) ([]string, error)
	// Census asks all hosts what they have of a job, and fails if one doesn't tell; nil where Roster is.
	Census func(ctx context.Context, job string) (map[string]Presence, error)
	// Vacated waits until a job has no slots of some hosts any more; nil where nobody counts them.
	Vacated func(ctx context.Context, job string, hosts []string)
	// On is the same way to hosts with some labels alone, but for those that only keep a job; nil where
	// hosts have none.
	On func(labels []string) Reach
}

const (
	enlistWithin = 30 * time.Second // for all agents to have said hello
)

var errNoReach = errors.New("there is no way to start an agent on it")

// sourced adds to a refusal where the list of hosts came from, if nobody has typed one: what a
// scheduler has said may be left from a job that is over, or have been passed into a container.
func (l *launch) sourced(err error) error {
	r, refused := err.(*Refusal)
	if !refused || l.HostsFrom == "" || strings.Contains(r.Text, l.HostsFrom) {
		return err
	}
	own := *r
	own.Text += fmt.Sprintf("; the hosts are those of %s: for this host alone type -H localhost:%d", l.HostsFrom, max(l.NP, 1))
	return &own
}

// listenFor settles the address that this host's part of the job listens on: the one from
// which connections to the other hosts come, unless --bind or --nic says otherwise.
func (l *launch) listenFor(s *sites) (err error) {
	defer func() { err = l.sourced(err) }()
	if len(l.NICs) > 0 {
		if l.Bind, err = machine.OwnAddress(l.NICs, ""); err != nil {
			return refuse("host %s: %v", l.host, err)
		}
		return nil
	}
	others := s.others
	if l.elastic() { // it may come to use them
		others = nil
		for _, h := range s.listed {
			if h.Name != l.host {
				others = append(others, h.Name)
			}
		}
	}
	if len(others) == 0 || l.BindSet {
		return nil
	}
	for i, host := range others {
		addr, err := l.addrOfName(s, host)
		if err != nil {
			return &Refusal{Status: control.StatusNoHost, Text: err.Error()}
		}
		own, err := machine.RouteTo(net.JoinHostPort(addr, "9"))
		switch {
		case err != nil:
			return &Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf("host %s: %v: check its name and the network, or name this host's address by --bind", host, err)}
		case i > 0 && own != l.Bind:
			return refuse("hosts %s and %s are reached from different addresses of this host, %s and %s: choose one that all can reach by --bind", others[0], host, l.Bind, own)
		}
		l.Bind = own
	}
	return nil
}

// WayOut is the address of this host from which the first of the hosts whose name resolves
// is reached; loopback where none does.
func WayOut(names []string, addr func(host string) (string, error)) string {
	for _, host := range names {
		there, err := addr(host)
		if err != nil {
			continue
		}
		if own, err := machine.RouteTo(net.JoinHostPort(there, "9")); err == nil {
			return own
		}
	}
	return DefaultBind
}

// remoteAgents are the agents of a job's other hosts.
type remoteAgents struct {
	launch *launch
	tell   func(job.Event)
	agents *control.Agents

	folders *remoteFolders

	mu     sync.Mutex
	hello  map[string]control.AgentHello
	skew   map[string]time.Duration // of its clock, when it said hello
	all    chan struct{}            // closed when all that are waited for have said hello
	wanted int
	booted []Booted
	paused chan string // agents whose ranks stand still
	late   []string    // names of agents that were started for a job that runs
	ending bool
	watch  sync.WaitGroup
}

// newRemoteAgents waits for so many hellos, which it notes in hello.
func newRemoteAgents(l *launch, tell func(job.Event), hello map[string]control.AgentHello, wanted int) *remoteAgents {
	return &remoteAgents{
		launch: l, tell: tell, hello: hello, skew: map[string]time.Duration{}, all: make(chan struct{}), wanted: wanted, paused: make(chan string, mostPaused),
		folders: &remoteFolders{progress: make(chan struct{}, 1)},
	}
}

// enlist starts the agents of all other hosts and waits until each has said hello, with a
// bound. Where one can't be had none is kept, and the refusal names all that failed.
func (l *launch) enlist(ctx context.Context, hub *control.Hub, s *sites, gossip string, secret []byte, tell func(job.Event)) (c *remoteAgents, err error) {
	defer func() { err = l.sourced(err) }()
	c = newRemoteAgents(l, tell, s.hello, len(s.others))
	if len(s.others) == 0 && !l.elastic() {
		return c, nil
	}
	if len(s.others) == 0 {
		close(c.all) // none is waited for
	}
	if c.agents, err = hub.ServeAgents(c.news); err != nil {
		return nil, err
	}
	within, cancel := awake.WithTimeoutCause(ctx, enlistWithin, fmt.Errorf("no word from its agent within %v", enlistWithin))
	defer cancel()
	if len(s.others) == 0 {
		return c, nil
	}
	defer l.startProbe()()
	failed := c.boot(within, s.others, agentConfig{Probe: l.probe, Job: l.job, Broker: l.broker, Gossip: gossip, Secret: secret, Version: l.Version, NICs: l.NICs, Spot: l.Spot})
	if len(failed) == 0 {
		failed = c.await(within, s.others)
	}
	if len(failed) > 0 {
		c.close()
		return nil, failed.refusal()
	}
	for _, host := range s.others {
		if skew := c.skew[host]; skew.Abs() > machine.MostSkew { // all have said hello: nobody writes to it
			l.out.Warn(fmt.Sprintf("warning: the clock of host %s is %v off: times that it writes are wrong, nothing else", host, skew.Round(time.Second)))
		}
	}
	if err = l.shareCheckpoints(s.hello); err == nil {
		err = l.unite(s)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// failures are the hosts that can't be used, and why.
type failures []failure

type failure struct {
	host string
	err  error
}

func (f failure) String() string {
	return fmt.Sprintf("host %s: %s", f.host, words.Line(strings.TrimPrefix(f.err.Error(), f.host+": ")))
}

func (f failures) rest() (lines []string) {
	for _, x := range f[1:] {
		lines = append(lines, x.String())
	}
	return lines
}

// statusOf is the exit status for a host that can't be used.
func statusOf(err error) int {
	status := 0
	var said interface{ ExitCode() int }
	var r *Refusal
	switch {
	case errors.As(err, &r):
		status = r.Status
	case errors.As(err, &said):
		status = said.ExitCode()
	}
	if status == control.StatusDisagree || status == control.StatusAuth {
		return status
	}
	return control.StatusNoHost
}

// boot starts the agents, all at once.
func (c *remoteAgents) boot(ctx context.Context, names []string, l agentConfig) (failed failures) {
	reach := c.launch.Reach
	if reach.All != nil {
		l.Step = true
		steps := map[int][]string{}
		for _, name := range names {
			steps[reach.Components[name]] = append(steps[reach.Components[name]], name)
		}
		for _, component := range slices.Sorted(maps.Keys(steps)) {
			failed = append(failed, c.bootOne(ctx, reach.All, steps[component], l)...)
		}
		return failed
	}
	if reach.Each == nil {
		return failures{{names[0], errNoReach}}
	}
	found := make([]failures, len(names))
	var all sync.WaitGroup
	for i, host := range names {
		all.Go(func() {
			l := l
			l.Host = host
			if c.launch.brokers != nil {
				l.Broker = c.launch.brokers(host)
			}
			found[i] = c.bootOne(ctx, reach.Each, []string{host}, l)
		})
	}
	all.Wait()
	return slices.Concat(found...)
}

// listing returns what a cluster's agents add to their letter's name, broker and owner to list an attached job.
// It returns nil for other jobs.
func (l *launch) listing() *joblist.Entry {
	if l.Reach.Agents == "" || l.Detach {
		return nil
	}
	host, _ := os.Hostname() // without it the job is listed under the agent's host
	return &joblist.Entry{PID: os.Getpid(), Started: l.began, Command: commandLine(l.Command), Launcher: host}
}

func (c *remoteAgents) bootOne(ctx context.Context, boot Boot, names []string, l agentConfig) failures {
	l.User, l.Listing = c.launch.User, c.launch.listing()
	text, err := json.Marshal(l)
	if err != nil {
		panic("launcher: " + err.Error()) // words and bytes
	}
	ranks := make([]int, len(names))
	for i, name := range names {
		ranks[i] = l.Slots
		if l.Slots == 0 {
			ranks[i] = c.launch.sites.ranksOn(name)
		}
	}
	b, err := boot(ctx, names, ranks, append(text, '\n'))
	if err != nil {
		return failures{{strings.Join(names, ","), err}}
	}
	c.mu.Lock()
	c.booted = append(c.booted, b)
	c.mu.Unlock()
	c.watch.Go(func() { // ends with the agent, which close ends
		<-b.Ended()
		c.mu.Lock()
		ending := c.ending
		c.mu.Unlock()
		if ending {
			return
		}
		why := "its agent has ended"
		if err := b.Err(); err != nil {
			why = words.Line(err.Error())
		}
		for _, host := range names {
			if l.Agent != "" {
				c.tell(job.HostLost{Host: l.Agent, Why: strings.TrimPrefix(why, host+": ")})
				continue
			}
			c.tell(job.HostLost{Host: host, Why: strings.TrimPrefix(why, host+": ")})
		}
	})
	return nil
}

// await waits for the hellos.
func (c *remoteAgents) await(ctx context.Context, names []string) (failed failures) {
	select {
	case <-c.all:
		return nil
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, host := range names {
		if _, there := c.hello[host]; !there {
			failed = append(failed, failure{host, context.Cause(ctx)})
		}
	}
	return failed
}

// news takes what agents tell.
func (c *remoteAgents) news(n control.AgentNews) error {
	switch {
	case n.Hello != nil && n.Hello.Slots == 0:
		c.mu.Lock()
		if _, again := c.hello[n.Host]; !again {
			c.skew[n.Host] = time.Duration((n.Hello.Now - float64(time.Now().UnixMicro())/1e6) * float64(time.Second))
			c.hello[n.Host] = *n.Hello
			if len(c.hello) == c.wanted {
				close(c.all)
			}
		}
		c.mu.Unlock()
	case n.Paused:
		select {
		case c.paused <- n.Host:
		default: // nobody waits for so many
		}
	case n.Folder != nil:
		if c.folders.note(n.Host, *n.Folder) {
			c.agents.Order(n.Host, control.AgentOrder{Received: true})
		}
	case n.File != nil:
		return c.folders.receive(n.Host, c.launch.stagingFolder(), *n.File)
	case n.Output != nil:
		c.launch.out.Lines(n.Output.Error, n.Output.Rank, n.Output.Raw, n.Output.Shown)
	default:
		if e := job.EventOf(n); e != nil {
			c.tell(e)
		}
	}
	return nil
}

// close ends all agents, at once, and waits for them. It may be called again.
func (c *remoteAgents) close() {
	c.mu.Lock()
	again := c.ending
	c.ending = true
	booted, there := slices.Clone(c.booted), slices.AppendSeq(slices.Clone(c.late), maps.Keys(c.hello))
	c.mu.Unlock()
	if again {
		return
	}
	for _, host := range there {
		c.agents.Order(host, control.AgentOrder{End: true}) // srun may pass on no end of input any more
	}
	var all sync.WaitGroup
	for _, b := range booted {
		all.Go(func() { _ = b.Close() }) // bounded; what is left ends without its launcher
	}
	all.Wait()
	c.watch.Wait()
}
