package launcher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/launcher/internal/broker"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/internal/jobfiles"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/internal/replica"
	"github.com/gorun-ml/gorun/launcher/internal/views"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/membership"
	"github.com/gorun-ml/gorun/launcher/view"
)

// A coordinator is one replica of the process that runs a detached job. Each replica is on a different host. The
// replicas form a Raft group (see launcher/internal/replica) and apply the same events in the same order, so they all make
// the same decisions, queue the same orders for agents, and agree on the job's membership. The leader proposes the
// events. Followers only apply them, ready to take over.
type coordinator struct {
	*engine
	*endpoints
	spec     coordinatorSpec
	self     string
	l        *launch
	agents   *control.Agents
	group    atomic.Pointer[replica.Group]
	led      atomic.Int64 // when a leader was last known, in Unix nanoseconds
	hasState atomic.Bool  // whether this replica has the job's state, as an initial voter or from the Raft log

	present atomic.Pointer[coordinatorAddrs] // replicas that are not known to be gone
	// Whether no reachable replica knows a leader, which means that this replica has not been replaced.
	orphaned atomic.Bool
	spare    atomic.Bool // whether this replica is a standby and the job has ended without needing it
	// Whether this replica has replayed the Raft log up to its own hello message; only Apply and Restore use it.
	entered  bool
	clients  func() int     // counts the clients of this host's broker
	routes   func() int     // counts that broker's routes to other replicas' brokers
	changes  sync.WaitGroup // membership changes in progress
	changing sync.Mutex     // held during a membership change
	stored   *storedJob
	intended chan struct{} // signaled when a stop or resize must be persisted promptly

	// The engine's mu also guards the following fields.
	hello     map[string]control.AgentHello
	folders   jobfiles.Receiver
	history   job.History
	finalized bool                      // the metrics and verdict are final and must not be written again
	ended     time.Time                 // when the job ended, in job time
	seq       uint64                    // sequence number of the newest applied log record
	marks     map[string]job.Mark       // how far each view (dashboard or notifier) has been updated, as replicated
	sighted   map[string]bool           // names of the replicas that the gossip protocol has reported at least once
	gone      map[string]string         // hosts that gossip considers dead, with the reason
	silent    map[string]job.HostPaused // agents that gossip considers paused or unreachable
	intents   intents
	suspended bool // the job has ended because hosts shut down, and resumes when they return
}

// coordinatorSpec is the job description that every coordinator replica receives.
type coordinatorSpec struct {
	Options  Options
	Keepers  coordinatorAddrs // the initial Raft voters, which are the first First entries, followed by the standby replicas
	First    int
	Wanted   int // target number of replicas
	Source   bool
	Task     string // digest of the task that ranks run
	Names    []string
	Capacity []int
	Placed   []int
	Began    time.Time
	Run      view.Run
	Shown    string          // the first line of the job's output
	UID      int             // the owner's user ID
	Record   jobstore.Record // the job's stored record as of the start of this attempt

	offers []string // files that agents may fetch
}

// coordinatorAddr holds the addresses of one coordinator replica.
type coordinatorAddr struct {
	Host                             string // replica name: the host's name, plus a suffix for a later replica there
	Addr                             string
	Broker, Brokers, Replica, Gossip int // ports
	PID                              int
}

func (a coordinatorAddr) at(port int) string { return net.JoinHostPort(a.Addr, fmt.Sprint(port)) }

type coordinatorAddrs []coordinatorAddr

// list returns a host:port address for every replica. The callback selects which of a replica's ports to use.
func (s coordinatorAddrs) list(port func(coordinatorAddr) int) []string {
	var all []string
	for _, k := range s {
		all = append(all, k.at(port(k)))
	}
	return all
}

// brokers returns the comma-separated addresses of the coordinator replicas' message brokers (NATS servers). The
// broker on the given host comes first, so that clients there stay connected when another host is lost.
func (s coordinatorAddrs) brokers(host string) string {
	all := s.list(func(k coordinatorAddr) int { return k.Broker })
	if i := slices.IndexFunc(s, func(k coordinatorAddr) bool { return hostOfReplica(k.Host) == host }); i > 0 {
		all[0], all[i] = all[i], all[0]
	}
	return strings.Join(all, ",")
}

func (s coordinatorAddrs) gossip() string {
	return strings.Join(s.list(func(k coordinatorAddr) int { return k.Gossip }), ",")
}

const (
	proposeWithin     = 2 * time.Second  // timeout for committing an event
	reportEvery       = time.Second      // interval at which step progress is replicated
	leaderlessTimeout = time.Hour        // a leaderless replica exits after this; the others may only be partitioned
	replacedTimeout   = time.Minute      // the same if other replicas are reachable, which means that it was replaced
	leaderGrace       = 5 * time.Second  // after this, a leaderless replica leaves requests to other replicas
	changeWithin      = 15 * time.Second // timeout for replacing a replica
	leaveWithin       = 3 * time.Second  // timeout for removing a departing replica from the group
	leaveLook         = 20 * time.Millisecond
	lingerFor         = 10 * time.Minute // how long a replica answers queries after the job has ended
	specTimeout       = 20 * time.Second // timeout for receiving the coordinatorSpec
	vacatedWithin     = 3 * time.Second  // timeout for a finished job's slots to be freed
)

// coordinate runs this process as a coordinator replica, until some time after the job has ended.
func (a JobAgent) coordinate(l agentConfig) error {
	addr, err := l.routed()
	if err != nil {
		return err
	}
	var secret [control.SecretBytes]byte
	copy(secret[:], l.Secret)
	folder, remove, err := jobfiles.NewDir(l.Job)
	if err != nil {
		return fmt.Errorf("cannot create the job's directory on %s: %w%s", l.Host, err, jobfiles.DirAdvice(err))
	}
	defer remove()
	hosts, err := membership.Start(membership.Config{
		Group: "gorun " + l.Job, Host: coordinatorPrefix + l.agentName(), Bind: addr, Key: control.GossipKey(secret),
		Decides: true, Pauses: true,
	})
	if err != nil {
		return err
	}
	defer func() { _ = hosts.Close() }() // a failure can't be reported anywhere
	_, gossip, _ := net.SplitHostPort(hosts.Addr())
	listener, err := net.Listen("tcp", net.JoinHostPort(addr, "0"))
	if err != nil {
		return fmt.Errorf("coordinator on %s: %w", l.Host, err)
	}
	defer func() { _ = listener.Close() }() // the raft group owns it once started
	// The broker opens its ports itself, so reserve them until then.
	held, brokers, err := ports.Hold(addr, 2)
	if err != nil {
		return err
	}
	at := coordinatorAddr{Host: l.agentName(), Addr: addr, PID: os.Getpid(), Broker: brokers[0], Brokers: brokers[1], Replica: listener.Addr().(*net.TCPAddr).Port}
	_, _ = fmt.Sscan(gossip, &at.Gossip) // always a valid port
	stored := &storedJob{store: jobstore.Open(a.Stores, l.Host), key: a.StoreKey}
	defer stored.close((*jobstore.Held).Release)
	spec, err := a.spec(l, secret, at, folder, stored)
	held()
	if err != nil {
		return err
	}
	k := &coordinator{
		engine: newEngine(), spec: spec, self: l.agentName(), entered: l.Agent == "", hello: map[string]control.AgentHello{},
		gone: map[string]string{}, sighted: map[string]bool{}, silent: map[string]job.HostPaused{}, stored: stored, intended: make(chan struct{}, 1),
	}
	k.stale = !k.entered
	return k.run(a, l, secret, at, listener, hosts, folder)
}

// spec registers this new coordinator replica with the process that started it, and returns the job description
// that it receives in reply. It also downloads the job's files into folder.
func (a JobAgent) spec(
	l agentConfig, secret [control.SecretBytes]byte, at coordinatorAddr, folder string, stored *storedJob,
) (spec coordinatorSpec, err error) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), specTimeout, errors.New("the launcher did not send the job's description"))
	defer cancel()
	c, err := control.Dial(ctx, control.Env{Job: l.Job, Broker: l.Broker, Member: "keeper " + l.agentName(), Host: l.Host}, secret)
	if err != nil {
		return spec, err
	}
	defer func() { _ = c.Close() }() // nothing is left to send
	own, err := json.Marshal(at)
	if err != nil {
		return spec, err
	}
	hello := control.AgentHello{Keeper: true, PID: os.Getpid(), Addr: string(own), Now: float64(time.Now().UnixMicro()) / 1e6, Access: l.Probe.Answer()}
	if err := c.News(ctx, control.AgentNews{Host: l.agentName(), Hello: &hello}); err != nil {
		return spec, err
	}
	if _, err := fmt.Fprintln(a.Out, AgentReady); err != nil {
		return spec, fmt.Errorf("standard output: %w", err)
	}
	if l.Agent == "" { // the launcher may still be uploading gorun to other hosts; the wait ends if it disconnects
		ctx = context.WithoutCancel(ctx)
	}
	orders, err := c.Orders(ctx, l.agentName(), 0)
	if err != nil {
		return spec, err
	}
	if len(orders) == 0 || orders[0].Keep == nil {
		return spec, errEnded
	}
	if err := json.Unmarshal(orders[0].Keep, &spec); err != nil {
		return spec, fmt.Errorf("invalid job description: %w", err)
	}
	if l.Agent == "" { // an initial replica, so the user is still there to see errors
		if err := views.CheckPagePort(spec.Options.Views.Listen); err != nil {
			return spec, err
		}
		if err := spec.tryResults(l.Host); err != nil {
			return spec, errors.Join(err, c.News(ctx, control.AgentNews{Host: l.agentName(), Refused: err.Error()}))
		}
	}
	stager := jobfiles.NewStager(folder, "", func(digest string, w io.Writer) error { return c.Fetch(context.Background(), digest, w) })
	if l.Agent == "" {
		stager.ReportProgress(l.Host, "", func(n control.AgentNews) error { return c.News(ctx, n) })
	}
	if spec.offers, err = stager.FetchAll(spec.Task); err != nil {
		return spec, err
	}
	if l.Agent == "" {
		if err := stored.claim(&spec, l.Host); err != nil {
			return spec, err
		}
		if spec.Record.Attempt > 0 {
			withdrawVerdict(spec.Options.Verdict, l.Job)
		}
	}
	return spec, c.News(context.Background(), control.AgentNews{Host: l.agentName(), Kept: true})
}

// run starts the replica's broker and raft member, and serves the job.
func (k *coordinator) run(
	a JobAgent, l agentConfig, secret [control.SecretBytes]byte, at coordinatorAddr,
	listener net.Listener, hosts *membership.Membership, folder string,
) (err error) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = null.Close() }()
	out, err := journal.NewOutput(journal.NewSink(null), journal.NewSink(null), journal.Manner{
		Files: k.spec.Options.Output, Append: true, Style: k.spec.Options.style(), Job: l.Job,
	})
	if err != nil {
		return fmt.Errorf("--output: %w", err)
	}
	defer func() { _ = out.Close() }() // a failure can't be reported anywhere
	ctx, cancel := context.WithCancel(out.Log.WithContext(context.Background()))
	defer cancel()
	var routes []string
	members := map[string]string{}
	for i, o := range k.spec.Keepers {
		if o.Host != k.self {
			routes = append(routes, o.at(o.Brokers))
		}
		if i < k.spec.First {
			members[o.Host] = o.at(o.Replica)
		}
	}
	if _, first := members[k.self]; first {
		k.hasState.Store(true)
	} else {
		members = nil // a standby is added when a voter is lost
	}
	b, err := broker.Start(ctx, broker.Config{
		Bind: at.Addr, Port: at.Broker, Secret: secret,
		Cluster: broker.Cluster{Self: k.self, Port: at.Brokers, Others: routes},
	})
	if err != nil {
		return err
	}
	defer b.Close()
	k.clients, k.routes = b.Clients, b.Routes
	k.present.Store(&k.spec.Keepers)
	k.l = &launch{
		Options: k.spec.Options, job: l.Job, host: coordinatorsName, began: k.spec.Began, out: out,
		brokers: k.brokers,
		bin:     build.Binary{Source: k.spec.Source}, task: k.spec.Task,
		sites: &sites{names: k.spec.Names, capacity: k.spec.Capacity, placed: k.spec.Placed, hello: k.hello},
	}
	k.l.State = journal.StateFolder(envlist.Lookup(a.Environ)) // this host's directory, not the launcher's
	k.l.own, k.l.setenv, k.share = a.Environ, a.Setenv, k.propose
	if k.endpoints, err = k.l.open(k.engine, b, folder, k.role, k.receive, k.commit); err != nil {
		return err
	}
	defer func() { k.leads.Store(false); k.endpoints.close() }() // the other replicas take over
	if k.agents, err = k.hub.ServeAgents(k.onAgentNews); err != nil {
		return err
	}
	for _, path := range k.spec.offers {
		if _, err := k.agents.Offer(path); err != nil {
			return err
		}
	}
	k.agent, k.atEnd = &spawner{host: k.l.host, agents: k.agents, at: map[string]string{}}, k.dismiss
	if k.spec.Options.Metrics != "" {
		k.metrics = new(journal.MetricsFile)
	}
	if err := errors.Join(k.hub.ServeBegun(k.missing), k.hub.ServeKeepers(k.replicas)); err != nil {
		return err
	}
	config := replica.Config{Self: k.self, Members: members, Listener: listener, Seed: control.ReplicaKey(secret), Machine: k, Log: logs.Library(out.Log, "raft")}
	if len(k.spec.Keepers) == 1 && k.spec.Wanted < 2 {
		config.Listener = nil // there will never be a peer
	}
	group, err := replica.Start(config)
	if err != nil {
		return err
	}
	defer func() { _ = group.Close() }() // the other replicas continue
	k.group.Store(group)
	defer k.leaveRecord()
	if err := k.answerRoll(); err != nil {
		return err
	}
	gossipAddrs := k.spec.Keepers.list(func(o coordinatorAddr) int { return o.Gossip })
	if err := hosts.Join(ctx, k.others(gossipAddrs, hosts.Addr())...); err != nil && len(k.spec.Keepers) > 1 {
		return err
	}
	entry, err := joblist.Enter(a.Runtime, joblist.Entry{
		Job: l.Job, PID: os.Getpid(), Broker: k.spec.Keepers.brokers(l.Host), Seed: control.BrokerSeed(secret), Keeper: l.Host,
		Started: k.spec.Began, Command: k.command(), Folder: folder, User: k.spec.Options.User,
	})
	if err != nil {
		return err
	}
	defer entry.Leave()
	defer k.views.Close()
	defer k.write(false)
	if a.Reach != nil {
		k.l.Reach = a.Reach()
		if k.l.Reach.On != nil {
			k.l.Reach = k.l.Reach.On(k.l.On)
		}
		k.mu.Lock()
		k.look = k.l.Reach.spare()
		k.mu.Unlock()
		backgroundCtx, end := context.WithCancel(ctx)
		var background sync.WaitGroup
		defer background.Wait()
		defer end()
		remote := newRemoteAgents(k.l, func(job.Event) {}, nil)
		agentCfg := agentConfig{Job: l.Job, Gossip: k.spec.Keepers.gossip(), Secret: secret[:], Version: l.Version, NICs: l.NICs, Spot: l.Spot, Lasting: true}
		background.Go(func() { remote.recruit(backgroundCtx, k.recruits, agentCfg) })
		background.Go(func() { k.refresh(backgroundCtx, agentCfg) })
		background.Go(func() { k.watchQuorum(backgroundCtx) })
	}
	return k.serve(ctx, a, hosts)
}

// coordinatorsName is used in place of the launcher's host name in a detached job, which has no launcher process.
const coordinatorsName = "keepers"

// others returns the addresses in addrs other than this replica's address, own. It modifies addrs.
func (k *coordinator) others(addrs []string, own string) []string {
	return slices.DeleteFunc(addrs, func(a string) bool { return a == own })
}

// command returns the job's command line.
func (k *coordinator) command() string {
	return commandLine(k.spec.Options.Command)
}

// serve is the replica's main loop, which runs alongside the engine. It handles leadership changes, gossip and
// signals. After the job has ended, it keeps running for a while to answer queries.
func (k *coordinator) serve(ctx context.Context, a JobAgent, hosts *membership.Membership) error {
	reports := time.NewTicker(reportEvery)
	defer reports.Stop()
	leaving := time.NewTicker(time.Hour)
	leaving.Stop() // started when the replica begins to leave
	defer leaving.Stop()
	late, stay := (<-chan time.Time)(nil), lingerFor
	var clock awakeClock // excludes pauses of this host, during which no leader can be heard
	led, alone, linger := clock.now(), clock.now(), (<-chan time.Time)(nil)
	over := k.over
	turns := make(chan bool)
	var following sync.WaitGroup
	defer following.Wait()
	defer k.changes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k.led.Store(time.Now().UnixNano())
	following.Go(func() { k.follow(ctx, turns) })
	following.Go(func() { k.watch(ctx) })
	following.Go(func() { k.keepStored(ctx) })
	for {
		select {
		case lead := <-turns:
			if lead {
				k.takeOver(ctx)
			}
			if lead && k.isOver() && !k.isFinalized() {
				k.conclude() // the previous leader didn't finish this
			}
		case h, ok := <-hosts.Sightings():
			if ok {
				k.onGossip(ctx, h)
			}
		case <-reports.C:
			k.commitReports()
			k.commitViewMarks()
			k.commitSilences()
			k.now() // the clock must be read every second, even on a follower
			if linger == nil && k.spare.Load() {
				linger = time.After(stay - leaderGrace) // it can't answer without the other replicas
			}
			now := clock.now()
			switch {
			case k.group.Load().Leader() != "":
				k.orphaned.Store(false)
				k.led.Store(time.Now().UnixNano())
				led, alone = now, now
			case linger != nil, !k.hasState.Load() && k.sees() && !k.orphaned.Load(), k.clients() > 1: // one client is this replica itself
				led, alone = now, now
			case !k.sees(), k.orphaned.Load():
				alone = now
			}
			if now.Sub(led) > leaderlessTimeout || now.Sub(alone) > replacedTimeout {
				return fmt.Errorf("this coordinator replica has seen no leader of job %s for %v", k.l.job, now.Sub(led).Round(time.Second))
			}
		case <-over:
			over = nil
			if k.isSuspended() {
				stay = journal.StayFor // the job can't resume while its replicas are running
			}
			linger = time.After(stay)
			k.conclude()
		case <-linger:
			return nil
		case s := <-a.Signals:
			if n, ok := s.(syscall.Signal); !ok || n == syscall.SIGUSR2 {
				continue
			}
			k.mu.Lock()
			k.intents.departed = k.time()
			k.mu.Unlock()
			k.handOver(ctx)
			if s != leaveSignal || linger != nil {
				return nil // the other replicas continue
			}
			hosts.Leave()
			leaving.Reset(leaveLook)
			late, stay = time.After(leaveWithin), journal.StayFor // host shutdown waits for this replica, up to a limit
		case <-leaving.C:
			switch last := k.isLastOn(k.self) || k.othersLeave(); {
			case last && k.propose(k.lastLeaves()) == nil: // on failure, it is about to lead, or the leader proposes the same
				leaving.Stop()
				late = nil // exit when the job is over
			case !last && k.resigned(ctx):
				return nil
			}
		case <-late:
			if !k.othersLeave() || !k.votes() {
				return nil // the other replicas treat this as a crash
			}
			late = time.After(leaveWithin) // the job needs this vote to checkpoint; the cluster agent bounds the wait
		}
	}
}
