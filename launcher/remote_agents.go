package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/jobfiles"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Booted is a handle on a job agent that was started on another host. The launcher controls the agent's lifetime.
type Booted interface {
	Ended() <-chan struct{} // closed when the agent has exited
	Err() error             // why it exited; nil if Close stopped it
	Close() error           // stops the agent and its child processes
}

// A Boot starts a job agent on each named host and sends it config. ranks[i] is the number of ranks for names[i].
// There is one implementation for each way of reaching hosts. It must time out by itself, because only it can tell
// whether an upload is making progress. It reports that progress to the zerolog logger of ctx.
type Boot func(ctx context.Context, names []string, ranks []int, config []byte) (Booted, error)

// Reach describes how to start agents on a job's other hosts, and how to query the cluster.
type Reach struct {
	Each  Boot                              // starts one host's agent, through ssh or the host's cluster agent
	All   Boot                              // starts all agents together, through srun; may be nil
	Addr  func(host string) (string, error) // returns a host's address; if nil, the name is used
	Route func(host string) Route           // returns where ssh connects to; nil if each host has only one name

	// Components maps each host name to a group of hosts that can share a Slurm step, such as a component of a
	// heterogeneous job. The function Reach.All is called once per group. If it is nil, there is one group.
	Components map[string]int

	// Arrived returns the hosts that registered themselves with the launcher and have no job agent yet, and a
	// channel that is closed when that set changes. It is nil if hosts are polled instead.
	Arrived func() (idle []hosts.Host, changed <-chan struct{})

	// Look returns the hosts that can accept ranks now, for a job that is short of ranks. If it is nil, the host
	// list is used.
	Look func(ctx context.Context) ([]hosts.Host, error)
	// Spare is like Look, but omits slots that other jobs are waiting for. It is used by a job that only wants to
	// grow. If it is nil, Look is used.
	Spare func(ctx context.Context) ([]hosts.Host, error)
	// Shrink reduces the slots held by one of a job's agents to the given number. It is nil if slots are not
	// tracked.
	Shrink func(ctx context.Context, host, job, agent string, slots int) error
	Queue  Queue // where the job waits for its slots; nil if it isn't queued

	Keep  Boot     // starts a detached job's coordinator replicas, which use no slots
	Hosts []string // hosts without ranks that may also run a coordinator replica
	// Agents is a comma-separated list of some cluster agents' addresses, or "" without a cluster.
	Agents string
	// Roster returns the hosts that can currently run a replacement coordinator replica. It may be nil.
	Roster func(ctx context.Context) ([]string, error)
	// Census asks every host of the cluster how many coordinator processes and slots a job has there, and returns
	// the answers by host name. It fails if any host doesn't respond. It is nil if Roster is nil.
	Census func(ctx context.Context, job string) (map[string]Presence, error)
	// Vacated waits until the job holds no slots on the given hosts. It is nil if slots are not tracked.
	Vacated func(ctx context.Context, job string, hosts []string)
	// On returns a Reach that places ranks only on hosts with the given labels. Coordinator replicas are not
	// restricted. It is nil if hosts have no labels.
	On func(labels []string) Reach
}

const (
	helloTimeout = control.DefaultHostTimeout // timeout for the hello messages of agents that have started
)

var errNoReach = errors.New("there is no way to start an agent on it")

// sourced adds to err a hint that says where the job's host list came from. It does so only if err is a [Refusal]
// (an error for the user, with an exit status) and the user didn't type the list. Such a list may be wrong, because
// a scheduler's variables can be left over from a finished job or be passed into a container.
func (l *launch) sourced(err error) error {
	r, refused := err.(*Refusal)
	if !refused || l.HostsFrom == "" || strings.Contains(r.Text, l.HostsFrom) {
		return err
	}
	own := *r
	own.Text += fmt.Sprintf("; the host list comes from %s: to use only this host, pass -H localhost:%d", l.HostsFrom, max(l.NP, 1))
	return &own
}

// remoteAgents starts, monitors and stops the job agents on a job's other hosts, and handles their messages.
type remoteAgents struct {
	launch *launch
	post   func(job.Event)
	agents *control.Agents

	folders *jobfiles.Receiver

	mu      sync.Mutex
	hello   map[string]control.AgentHello
	skew    map[string]time.Duration // each host's clock skew at the time of its hello
	greeted chan struct{}            // signaled when a hello has arrived
	booted  []Booted
	paused  chan string // agents that have paused their ranks
	late    []string    // names of agents started after the job began
	ending  bool
	watch   sync.WaitGroup
}

// newRemoteAgents returns a remoteAgents that stores the agents' hello messages in the map hello, and passes their
// events to tell.
func newRemoteAgents(l *launch, tell func(job.Event), hello map[string]control.AgentHello) *remoteAgents {
	return &remoteAgents{
		launch: l, post: tell, hello: hello, skew: map[string]time.Duration{}, greeted: make(chan struct{}, 1), paused: make(chan string, pauseAckBuffer),
		folders: jobfiles.NewReceiver(jobfiles.Destination{
			Dir: l.dir, Job: l.job, Began: l.began, AddVersion: l.AddVersion, Note: l.out.Note, Warn: l.out.Warn,
		}),
	}
}

// startAgents starts the agents of all other hosts and waits for their hello messages. If an agent that the job
// needs fails, all are stopped, and the error lists every host that failed.
func (l *launch) startAgents(ctx context.Context, hub *control.Hub, s *sites, gossip string, secret []byte, tell func(job.Event)) (c *remoteAgents, err error) {
	defer func() { err = l.sourced(err) }()
	c = newRemoteAgents(l, tell, s.hello)
	if len(s.others) == 0 && !l.elastic() {
		return c, nil
	}
	if c.agents, err = hub.ServeAgents(c.news); err != nil {
		return nil, err
	}
	if len(s.others) == 0 && len(s.down) == 0 {
		return c, nil
	}
	defer l.startProbe()()
	err = c.bootInitial(l.out.Log.WithContext(ctx), s, agentConfig{
		Probe: l.probe, Job: l.job, Broker: l.broker, Gossip: gossip, Secret: secret,
		Version: l.Version, NICs: l.NICs, Spot: l.Spot,
	})
	if err != nil {
		c.close()
		return nil, err
	}
	for _, host := range s.others {
		if skew := c.skew[host]; skew.Abs() > machine.MostSkew { // no lock needed: all hellos have arrived
			l.out.Warn(fmt.Sprintf("warning: the clock of host %s is %v off; this only affects the timestamps that it writes", host, skew.Round(time.Second)))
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

// failures lists the hosts that can't be used, with the reasons.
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

// statusOf returns gorun's exit status for err, the reason why an agent could not be started on a host.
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

// boot starts a job agent on each named host, concurrently or with one srun per Slurm job component. It returns the
// hosts that failed.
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
	if reach.Each == nil && len(names) > 0 {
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

// listing returns the entry under which a cluster lists this job. It returns nil if the job is detached or doesn't
// run on a cluster. The cluster's agents fill in the job's name, broker and owner from the agentConfig.
func (l *launch) listing() *joblist.Entry {
	if l.Reach.Agents == "" || l.Detach {
		return nil
	}
	host, _ := os.Hostname() // without it the job is listed under the agent's host
	return &joblist.Entry{PID: os.Getpid(), Started: l.began, Command: commandLine(l.Command), Launcher: host}
}

func (c *remoteAgents) bootOne(ctx context.Context, boot Boot, names []string, l agentConfig) failures {
	l.User, l.Listing, l.HostTimeout = c.launch.User, c.launch.listing(), c.launch.hostTimeout()
	text, err := json.Marshal(l)
	if err != nil {
		panic("launcher: " + err.Error()) // strings and bytes always marshal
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
	c.watch.Go(func() { // returns when the agent exits, at the latest in close
		<-b.Ended()
		c.mu.Lock()
		ending := c.ending
		c.mu.Unlock()
		if ending {
			return
		}
		why := "its agent has exited"
		if err := b.Err(); err != nil {
			why = words.Line(err.Error())
		}
		for _, host := range names {
			c.folders.Abandon(cmp.Or(l.Agent, host))
			if l.Agent != "" {
				c.post(job.HostLost{Host: l.Agent, Why: strings.TrimPrefix(why, host+": ")})
				continue
			}
			c.post(job.HostLost{Host: host, Why: strings.TrimPrefix(why, host+": ")})
		}
	})
	return nil
}

// await waits until the agents of the named hosts have registered with a hello message, for up to helloTimeout. It
// returns the hosts that have not registered.
func (c *remoteAgents) await(ctx context.Context, names []string) (failed failures) {
	ctx, cancel := awake.WithTimeoutCause(ctx, helloTimeout, fmt.Errorf("no response from its agent within %v", helloTimeout))
	defer cancel()
	for _, host := range names {
		for !c.registered(host) && ctx.Err() == nil {
			select {
			case <-c.greeted:
			case <-ctx.Done():
			}
		}
		if !c.registered(host) {
			failed = append(failed, failure{host, context.Cause(ctx)})
		}
	}
	return failed
}

func (c *remoteAgents) registered(host string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, there := c.hello[host]
	return there
}

// news handles a message from an agent.
func (c *remoteAgents) news(n control.AgentNews) error {
	switch {
	case n.Hello != nil && n.Hello.Slots == 0:
		c.mu.Lock()
		if _, again := c.hello[n.Host]; !again {
			c.skew[n.Host] = time.Duration((n.Hello.Now - float64(time.Now().UnixMicro())/1e6) * float64(time.Second))
			c.hello[n.Host] = *n.Hello
			select {
			case c.greeted <- struct{}{}:
			default:
			}
		}
		c.mu.Unlock()
	case n.Fetching != nil && n.Fetching.Member == "":
		c.launch.out.Note(words.Line(n.Fetching.Line))
	case n.Paused:
		select {
		case c.paused <- n.Host:
		default: // more acknowledgments than any caller waits for
		}
	case n.Folder != nil:
		if c.folders.Update(n.Host, *n.Folder) {
			c.agents.Order(n.Host, control.AgentOrder{Received: true})
		}
	case n.File != nil:
		return c.folders.Receive(n.Host, *n.File)
	case n.Output != nil:
		c.launch.out.Lines(n.Output.Error, n.Output.Rank, n.Output.Raw, n.Output.Shown)
	default:
		if e := job.EventOf(n); e != nil {
			c.post(e)
		}
	}
	return nil
}

// close stops all agents concurrently and waits for them. It is idempotent.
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
		c.agents.Order(host, control.AgentOrder{End: true}) // srun may no longer forward EOF on standard input
	}
	var all sync.WaitGroup
	for _, b := range booted {
		all.Go(func() { _ = b.Close() }) // has a timeout; a remaining agent exits once the launcher is gone
	}
	all.Wait()
	c.watch.Wait()
}
