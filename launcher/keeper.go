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
	"github.com/gorun-ml/gorun/internal/logs"
	"github.com/gorun-ml/gorun/internal/ports"
	"github.com/gorun-ml/gorun/internal/replica"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/membership"
	"github.com/gorun-ml/gorun/launcher/view"
)

// A keeper is one of the processes that a detached job is left to, each on another host. All
// are told the same events in the same order, by internal/replica, and so decide the
// same, have the same orders for agents and know the same generation. One leads: it
// takes in what happens. The others do nothing but know, until one of them leads.
type keeper struct {
	*engine
	*desk
	spec   keepSpec
	self   string
	l      *launch
	agents *control.Agents
	group  atomic.Pointer[replica.Group]
	led    atomic.Int64 // when somebody led, as far as is known: Unix nanoseconds
	knows  atomic.Bool  // it was one of the first, or has what they knew

	present  atomic.Pointer[keeperAddrs] // all that aren't known to be gone
	orphaned atomic.Bool                 // no keeper that it reaches has a leader, so none has its place
	spare    atomic.Bool                 // the job has ended without this standby
	entered  bool                        // all that come from now on are news to it; only Apply and Restore use it
	clients  func() int                  // of this host's broker
	routes   func() int                  // of that broker to those of other keepers
	changes  sync.WaitGroup              // of keepers
	changing sync.Mutex                  // held by the one that is made
	stored   *storedJob
	intended chan struct{} // one token if somebody has asked for something that the record must not miss

	// The engine's mu guards these too.
	hello     map[string]control.AgentHello
	folders   remoteFolders
	history   job.History
	told      bool                // metrics and verdict are written, and nobody's any more
	ended     time.Time           // when the job has, by its own clock
	seq       uint64              // of the newest record
	marks     map[string]job.Mark // of the views, as all keepers know them
	sighted   map[string]bool     // keepers that gossip has told of
	gone      map[string]string   // hosts that gossip takes for dead, and why
	paused    map[string]bool     // agents that gossip takes for paused
	intents   intents
	suspended bool // the job has ended because hosts shut down, and resumes when they return
}

// keepSpec is all that keepers have to know of a job.
type keepSpec struct {
	Options  Options
	Keepers  keeperAddrs // the first of them begin, the rest take the place of those that are lost
	First    int
	Wanted   int // keepers that there are to be
	Source   bool
	Task     string // digest of what ranks are started with
	Names    []string
	Capacity []int
	Placed   []int
	Began    time.Time
	Run      view.Run
	Shown    string          // the job's first line
	UID      int             // the owner's user ID
	Record   jobstore.Record // as of the start of this attempt

	offers []string // files that agents may fetch
}

// keeperAddr is where a keeper is reached.
type keeperAddr struct {
	Host                             string // its name: the host's, and more where it isn't the first there
	Addr                             string
	Broker, Brokers, Replica, Gossip int // ports
	PID                              int
}

func (a keeperAddr) at(port int) string { return net.JoinHostPort(a.Addr, fmt.Sprint(port)) }

type keeperAddrs []keeperAddr

// list is the addresses of all keepers, at a port of each.
func (s keeperAddrs) list(port func(keeperAddr) int) []string {
	var all []string
	for _, k := range s {
		all = append(all, k.at(port(k)))
	}
	return all
}

// brokers is the addresses of all brokers, that on a host first: whoever is on that host is
// not cut off by the loss of another.
func (s keeperAddrs) brokers(host string) string {
	all := s.list(func(k keeperAddr) int { return k.Broker })
	if i := slices.IndexFunc(s, func(k keeperAddr) bool { return hostOfKeeper(k.Host) == host }); i > 0 {
		all[0], all[i] = all[i], all[0]
	}
	return strings.Join(all, ",")
}

func (s keeperAddrs) gossip() string {
	return strings.Join(s.list(func(k keeperAddr) int { return k.Gossip }), ",")
}

const (
	proposeWithin = 2 * time.Second  // for the other keepers to know of an event
	reportEvery   = time.Second      // for them to know of steps
	lonelyFor     = time.Hour        // without a leader until a keeper gives up: the others may only be cut off
	replacedFor   = time.Minute      // without a leader while others are there: another has its place
	wayward       = 5 * time.Second  // without a leader until a keeper leaves answering to others
	changeWithin  = 15 * time.Second // for another to take the place of a keeper
	leaveWithin   = 3 * time.Second  // for the others to go on without a keeper that leaves
	leaveLook     = 20 * time.Millisecond
	keptFor       = 10 * time.Minute // after the job's end, for who asks how it ended
	keepWithin    = 20 * time.Second // for a keeper to be told what it keeps
	vacatedWithin = 3 * time.Second  // for a job that is over to have no slots any more
)

// keep makes this process a keeper, until some time after the job's end.
func (a JobAgent) keep(l agentConfig) error {
	addr, err := l.routed()
	if err != nil {
		return err
	}
	var secret [control.SecretBytes]byte
	copy(secret[:], l.Secret)
	folder, remove, err := workFolder(l.Job)
	if err != nil {
		return fmt.Errorf("folder for the job on %s: %w%s", l.Host, err, room(err))
	}
	defer remove()
	hosts, err := membership.Start(membership.Config{Group: "gorun " + l.Job, Host: keeperPrefix + l.known(), Bind: addr, Key: control.GossipKey(secret), Decides: true, Pauses: true})
	if err != nil {
		return err
	}
	defer func() { _ = hosts.Close() }() // nobody is left to be told
	_, gossip, _ := net.SplitHostPort(hosts.Addr())
	ear, err := net.Listen("tcp", net.JoinHostPort(addr, "0"))
	if err != nil {
		return fmt.Errorf("keeper on %s: %w", l.Host, err)
	}
	defer func() { _ = ear.Close() }() // the group's, once there is one
	// The broker wants to open its ports itself. Until then nobody else shall.
	held, brokers, err := ports.Hold(addr, 2)
	if err != nil {
		return err
	}
	at := keeperAddr{Host: l.known(), Addr: addr, PID: os.Getpid(), Broker: brokers[0], Brokers: brokers[1], Replica: ear.Addr().(*net.TCPAddr).Port}
	_, _ = fmt.Sscan(gossip, &at.Gossip) // it is a number
	stored := &storedJob{store: jobstore.Open(a.Stores, l.Host), key: a.StoreKey}
	defer stored.close((*jobstore.Held).Release)
	spec, err := a.spec(l, secret, at, folder, stored)
	held()
	if err != nil {
		return err
	}
	k := &keeper{
		engine: newEngine(), spec: spec, self: l.known(), entered: l.Agent == "", hello: map[string]control.AgentHello{},
		gone: map[string]string{}, sighted: map[string]bool{}, paused: map[string]bool{}, stored: stored, intended: make(chan struct{}, 1),
	}
	k.stale = !k.entered
	return k.run(a, l, secret, at, ear, hosts, folder)
}

// spec says hello to the launcher, fetches the job's files, and returns what it is told.
func (a JobAgent) spec(l agentConfig, secret [control.SecretBytes]byte, at keeperAddr, folder string, stored *storedJob) (spec keepSpec, err error) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), keepWithin, errors.New("the launcher has not said what to keep"))
	defer cancel()
	c, err := control.Dial(ctx, control.Env{Job: l.Job, Broker: l.Broker, Member: "keeper " + l.known(), Host: l.Host}, secret)
	if err != nil {
		return spec, err
	}
	defer func() { _ = c.Close() }() // the launcher has all it needs
	own, err := json.Marshal(at)
	if err != nil {
		return spec, err
	}
	hello := control.AgentHello{Keeper: true, PID: os.Getpid(), Addr: string(own), Now: float64(time.Now().UnixMicro()) / 1e6, Access: l.Probe.answer()}
	if err := c.News(ctx, control.AgentNews{Host: l.known(), Hello: &hello}); err != nil {
		return spec, err
	}
	if _, err := fmt.Fprintln(a.Out, AgentReady); err != nil {
		return spec, fmt.Errorf("standard output: %w", err)
	}
	orders, err := c.Orders(ctx, l.known(), 0)
	if err != nil {
		return spec, err
	}
	if len(orders) == 0 || orders[0].Keep == nil {
		return spec, errEnded
	}
	if err := json.Unmarshal(orders[0].Keep, &spec); err != nil {
		return spec, fmt.Errorf("what to keep: %w", err)
	}
	if l.Agent == "" { // one of the first, for which the user still waits
		if err := pagePort(spec.Options.Views); err != nil {
			return spec, err
		}
		if err := spec.tryResults(l.Host); err != nil {
			return spec, errors.Join(err, c.News(ctx, control.AgentNews{Host: l.known(), Refused: err.Error()}))
		}
	}
	// Files may take long. The launcher waits, and without it the connection ends.
	stock := newSupplies(folder, "", func(digest string, w io.Writer) error { return c.Fetch(context.Background(), digest, w) })
	if spec.offers, err = stock.all(spec.Task); err != nil {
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
	return spec, c.News(context.Background(), control.AgentNews{Host: l.known(), Kept: true})
}

// run keeps the job.
func (k *keeper) run(a JobAgent, l agentConfig, secret [control.SecretBytes]byte, at keeperAddr, ear net.Listener, hosts *membership.Membership, folder string) (err error) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = null.Close() }() // nothing is kept there
	out, err := journal.NewOutput(journal.NewSink(null), journal.NewSink(null), journal.Manner{Files: k.spec.Options.Output, Append: true, Style: k.spec.Options.style(), Job: l.Job})
	if err != nil {
		return fmt.Errorf("--output: %w", err)
	}
	defer func() { _ = out.Close() }() // nobody waits for it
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
		k.knows.Store(true)
	} else {
		members = nil // it is added when one of them is lost
	}
	b, err := startBrokerAmong(ctx, at.Addr, at.Broker, secret, brokers{k.self, at.Brokers, routes})
	if err != nil {
		return err
	}
	defer b.close()
	k.clients, k.routes = b.server.NumClients, b.server.NumRoutes
	k.present.Store(&k.spec.Keepers)
	k.l = &launch{
		Options: k.spec.Options, job: l.Job, host: keepersName, began: k.spec.Began, out: out,
		brokers: k.brokers,
		bin:     binary{source: k.spec.Source}, task: k.spec.Task,
		sites: &sites{names: k.spec.Names, capacity: k.spec.Capacity, placed: k.spec.Placed, hello: k.hello},
	}
	k.l.State = journal.StateFolder(lookIn(a.Environ)) // of this host, not of the one that started the job
	k.l.own, k.l.setenv, k.share = a.Environ, a.Setenv, k.propose
	if k.desk, err = k.l.open(k.engine, b, folder, k.role, k.hear, k.agree); err != nil {
		return err
	}
	defer func() { k.leads.Store(false); k.desk.close() }() // the other keepers tell
	if k.agents, err = k.hub.ServeAgents(k.heard); err != nil {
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
	if err := errors.Join(k.hub.ServeBegun(k.missing), k.hub.ServeKeepers(k.keepers)); err != nil {
		return err
	}
	config := replica.Config{Self: k.self, Members: members, Listener: ear, Seed: control.ReplicaKey(secret), Machine: k, Log: logs.Library(out.Log, "raft")}
	if len(k.spec.Keepers) == 1 && k.spec.Wanted < 2 {
		config.Listener = nil // there is nobody to hear
	}
	group, err := replica.Start(config)
	if err != nil {
		return err
	}
	defer func() { _ = group.Close() }() // the others go on
	k.group.Store(group)
	defer k.leaveRecord()
	if err := k.answerRoll(); err != nil {
		return err
	}
	if err := hosts.Join(ctx, k.others(k.spec.Keepers.list(func(o keeperAddr) int { return o.Gossip }), hosts.Addr())...); err != nil && len(k.spec.Keepers) > 1 {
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
		scouting, end := context.WithCancel(ctx)
		var scouts sync.WaitGroup
		defer scouts.Wait()
		defer end()
		remote := newRemoteAgents(k.l, func(job.Event) {}, nil, 0)
		letter := agentConfig{Job: l.Job, Gossip: k.spec.Keepers.gossip(), Secret: secret[:], Version: l.Version, NICs: l.NICs, Spot: l.Spot, Lasting: true}
		scouts.Go(func() { remote.scout(scouting, k.recruits, letter) })
		scouts.Go(func() { k.refresh(scouting, letter) })
		scouts.Go(func() { k.outlive(scouting) })
	}
	return k.attend(ctx, a, hosts)
}

// keepersName is what stands for the launcher's host in a job without a launcher.
const keepersName = "keepers"

// others leaves out this one.
func (k *keeper) others(addrs []string, own string) []string {
	return slices.DeleteFunc(addrs, func(a string) bool { return a == own })
}

// command is what the job was started with.
func (k *keeper) command() string {
	return commandLine(k.spec.Options.Command)
}

// attend is what a keeper does beside its engine: it leads or follows, and stays for those who ask how
// the job has ended.
func (k *keeper) attend(ctx context.Context, a JobAgent, hosts *membership.Membership) error {
	reports := time.NewTicker(reportEvery)
	defer reports.Stop()
	leaving := time.NewTicker(time.Hour)
	leaving.Stop() // until it is to leave
	defer leaving.Stop()
	late, stay := (<-chan time.Time)(nil), keptFor
	var clock running // while this host is paused, it can't hear of a leader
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
				k.succeed(ctx)
			}
			if lead && k.isOver() && !k.isTold() {
				k.conclude() // whoever led before has not come to it
			}
		case h, ok := <-hosts.Sightings():
			if ok {
				k.sight(ctx, h)
			}
		case <-reports.C:
			k.tellReports()
			k.tellShown()
			k.tellPauses()
			k.now() // also where this keeper has nothing to decide
			if linger == nil && k.spare.Load() {
				linger = time.After(stay - wayward) // it can't answer without the others
			}
			now := clock.now()
			switch {
			case k.group.Load().Leader() != "":
				k.orphaned.Store(false)
				k.led.Store(time.Now().UnixNano())
				led, alone = now, now
			case linger != nil, !k.knows.Load() && k.sees() && !k.orphaned.Load(), k.clients() > 1: // one is this keeper
				led, alone = now, now
			case !k.sees(), k.orphaned.Load():
				alone = now
			}
			if now.Sub(led) > lonelyFor || now.Sub(alone) > replacedFor {
				return fmt.Errorf("no keeper has led job %s for %v, as far as this one is told", k.l.job, now.Sub(led).Round(time.Second))
			}
		case <-over:
			over = nil
			if k.isSuspended() {
				stay = journal.StayFor // the job can't resume while its keepers live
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
				return nil // the others go on
			}
			hosts.Leave()
			leaving.Reset(leaveLook)
			late, stay = time.After(leaveWithin), journal.StayFor // the host waits for this keeper, as long as it can
		case <-leaving.C:
			switch last := k.isLastOn(k.self) || k.othersLeave(); {
			case last && k.propose(k.lastLeaves()) == nil: // else it is about to lead, or the leader does the same
				leaving.Stop()
				late = nil // it leaves when the job is over
			case !last && k.resigned(ctx):
				return nil
			}
		case <-late:
			if !k.othersLeave() || !k.votes() {
				return nil // they miss it as if it had died
			}
			late = time.After(leaveWithin) // the job needs its vote to save; the host's agent bounds the wait
		}
	}
}
