// Package launcher runs a distributed training job, as torchrun and horovodrun do. It builds the program, starts
// its ranks on one or more hosts, and supervises them. It restarts failed ranks, resizes elastic jobs, and reports
// how the job ended in a [Verdict]. Start with [Run] and [Options].
//
// An agent on each host starts candidates, which are processes that may become ranks, and reports their exits.
// Ranks send heartbeats and progress through the broker, an embedded NATS server. The launcher's engine passes
// these events to the state machine in package job, and performs the actions that it returns.
//
// A detached job has no launcher process. Instead, coordinator replicas on its hosts run the same engine and
// replicate its events with raft. Some exported names and wire formats call these replicas keepers.
package launcher

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher/internal/broker"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/internal/jobfiles"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/internal/sharing"
	"github.com/gorun-ml/gorun/launcher/internal/uploads"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/membership"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

// errSignalled is the error for a signal that arrives before the ranks have started.
type errSignalled struct{ signal syscall.Signal }

func (e errSignalled) Error() string { return "stopped by " + words.Signal(e.signal) }

// Run runs a job to completion, prints and records its verdict, and returns the exit status. Each signal received
// from signals is a request to stop the job. Before returning, Run kills all child processes of this process,
// including those that it did not start.
func Run(o Options, signals <-chan os.Signal) int {
	began := time.Now()
	o.maskSecrets()
	if o.Guards.Benchmark { // a benchmark leaves no records, and ignores a platform's checkpoint directory
		o.State, o.Checkpoint.Dir, o.Checkpoint.Resume = "", "", false
	}
	l := &launch{Options: o, job: drawName(o.JobID, knownJobs(o.Runtime, o.State), rand.Reader), began: began}
	if l.host = o.Host; l.host == "" {
		l.host, _ = os.Hostname()
	}
	if l.host == "" {
		l.host = "localhost"
	}
	v, err := l.run(signals)
	if err != nil {
		v = l.refused(err)
	}
	return l.conclude(v, err)
}

// launch is the state of one call of Run.
type launch struct {
	Options
	job     string
	host    string
	began   time.Time
	bin     build.Binary
	broker  string
	brokers func(host string) string // returns a host's broker addresses; nil if there is only one broker
	ports   map[int]int              // MASTER_PORT by gang attempt
	tf      tfCluster
	out     *journal.Output
	uploads uploads.Set
	sites   *sites
	code    string                         // the program's commit or digest
	own     []string                       // a coordinator replica's own environment
	setenv  func(name, value string) error // changes a coordinator replica's environment
	task    string                         // digest of the task that other hosts run
	dir     string                         // the ranks' working directory
	resumed *resumption                    // set when an interrupted detached job resumes
	probe   *sharing.Probe                 // for the agents that are being started; nil for none
}

// run validates the options, builds the program and runs the job. It returns the job's verdict, or an error if the
// job could not be started. The caller reports the result.
func (l *launch) run(signals <-chan os.Signal) (job.Verdict, error) {
	if err := l.check(); err != nil {
		return job.Verdict{}, err
	}
	if err := l.absolute(); err != nil {
		return job.Verdict{}, err
	}
	if err := l.checkViews(); err != nil {
		return job.Verdict{}, err
	}
	var err error
	if l.dir, err = os.Getwd(); err != nil {
		return job.Verdict{}, refuse("the working directory: %v", err)
	}
	if l.Reach.Queue == nil {
		if err := l.settle(); err != nil {
			return job.Verdict{}, err
		}
	}
	folder, remove, err := jobfiles.NewDir(l.job)
	if err != nil {
		return job.Verdict{}, refuse("cannot create the job's directory: %v%s", err, jobfiles.DirAdvice(err))
	}
	defer remove()
	command := build.Command{Program: l.Program, Args: l.Args, Module: l.Module}
	l.bin, err = l.build(folder, signals)
	if err != nil {
		return job.Verdict{}, err
	}
	if err := l.checkBackend(); err != nil {
		return job.Verdict{}, err
	}
	if !l.Own {
		program, _ := l.typed()
		l.code = l.bin.Version(program)
	}
	staging, staged := untilSignal(signals)
	l.identifyExperiment(staging, command)
	err = l.stageOutputs(staging)
	if err = cmp.Or(staged(), err); err != nil {
		return job.Verdict{}, err
	}
	l.out, err = journal.NewOutput(journal.NewSink(l.Stdout), journal.NewSink(l.Stderr), l.manner())
	if err != nil {
		return job.Verdict{}, refuse("--output: %v", err)
	}
	if l.Guards.StopAfter > 0 && l.Checkpoint.Dir == "" {
		l.out.Warn("--stop-after without --checkpoint: the job can't be resumed, and its training is lost")
	}
	if l.Backend == backendGorun && !l.Module && !IsPython(l.Program) {
		l.out.Warn("--backend gorun has an effect only if " + l.Program + " starts a Python that has gorun's package")
	}
	if err := l.awaitOrphans(signals); err != nil {
		return job.Verdict{}, err
	}
	l.uploads.Follow(uploads.Interval, l.out.Warn)
	if l.Reach.Queue != nil {
		return l.inTurn(folder, signals)
	}
	return l.start(folder, signals)
}

// settle chooses the job's hosts and the local listening address.
func (l *launch) settle() (err error) {
	if l.sites, err = l.list(); err != nil {
		return err
	}
	if err := l.mayUse(l.sites); err != nil {
		return err
	}
	return l.listenFor(l.sites)
}

// start runs the job under this process's supervision or, with --detach, hands it to coordinator replicas on its
// hosts.
func (l *launch) start(folder string, signals <-chan os.Signal) (job.Verdict, error) {
	if l.Detach {
		return l.detach(signals)
	}
	return l.launch(folder, signals)
}

// manner returns the settings for the job's output.
func (l *launch) manner() journal.Manner {
	return journal.Manner{Files: l.Output, Append: l.Checkpoint.Resume, Quiet: l.Quiet, Bare: l.Own, Result: l.Learns, Style: l.style(), Job: l.job}
}

// means describes how the ranks communicate, for the first line of the job's output, as in " · over tcp ·
// encrypted". It names the transport only if the ranks are expected to use the worker API. If shared memory later
// turns out to be unavailable, the ranks report that themselves.
func (l *launch) means() string {
	means := ""
	switch {
	case !l.bin.Source && !l.Own || l.Gang || l.NP < 2:
	case l.Transport == "tcp" || len(l.sites.names) == l.NP:
		means = " · over tcp"
	case len(l.sites.names) > 1:
		means = " · over shared memory and tcp"
	default:
		means = " · over shared memory"
	}
	if l.Encrypt {
		means += " · encrypted"
	}
	return means
}

// absolute creates the output directories, and makes the paths that are passed to ranks absolute.
func (l *launch) absolute() error {
	if l.Flight != "" {
		dir, err := filepath.Abs(l.Flight)
		if err == nil {
			err = os.MkdirAll(dir, 0o700)
		}
		if err != nil {
			return refuse("--flight: %v", err)
		}
		l.Flight = dir
	}
	for _, f := range []struct{ flag, path string }{{"--verdict", l.Verdict}, {"--metrics", l.Metrics}} {
		if f.path == "" || store.IsAddress(f.path) || l.Detach { // a detached job's hosts write them
			continue
		}
		if err := os.MkdirAll(filepath.Dir(f.path), 0o755); err != nil { // fail now rather than at the end
			if f.path == l.Verdict {
				l.Verdict = "" // don't try to write the verdict there
			}
			return refuse("%s: %v", f.flag, err)
		}
	}
	if err := l.checkOutputs(); err != nil {
		return err
	}
	if l.Checkpoint.Dir == "" {
		return nil
	}
	if l.remoteCheckpoints() {
		return l.checkBucket()
	}
	dir, err := filepath.Abs(l.Checkpoint.Dir)
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return refuse("--checkpoint: %v", err)
	}
	l.Checkpoint.Dir = dir
	return nil
}

// untilSignal returns a context that the next signal cancels, with an errSignalled as its cause. It consumes
// signals until done is called. done returns the errSignalled, if any.
func untilSignal(signals <-chan os.Signal) (ctx context.Context, done func() error) {
	ctx, cancel := context.WithCancelCause(context.Background())
	over, watched := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case s := <-signals:
			if n, ok := s.(syscall.Signal); ok {
				cancel(errSignalled{n})
			}
		case <-over:
		}
	}()
	return ctx, func() error {
		close(over)
		<-watched
		defer cancel(nil)
		return context.Cause(ctx)
	}
}

// launch starts the control plane and the ranks, and returns when everything has exited.
func (l *launch) launch(folder string, signals <-chan os.Signal) (job.Verdict, error) {
	ctx, cancel := context.WithCancel(l.out.Log.WithContext(context.Background()))
	defer cancel()
	metrics, err := l.openMetrics()
	if err != nil {
		return job.Verdict{}, err
	}
	var secret [control.SecretBytes]byte
	_, _ = rand.Read(secret[:]) // never fails
	b, err := broker.Start(ctx, broker.Config{Bind: l.Bind, Secret: secret})
	if err != nil {
		return job.Verdict{}, &Refusal{Status: control.StatusNoHost, Text: err.Error()}
	}
	defer b.Close()
	l.broker = b.Addr()
	hosts, err := membership.Start(membership.Config{
		Group: "gorun " + l.job, Host: l.host, Bind: l.Bind, Key: control.GossipKey(secret),
		Log: logs.Library(l.out.Log, "memberlist"), Decides: true, Pauses: true,
	})
	if err != nil {
		return job.Verdict{}, &Refusal{Status: control.StatusNoHost, Text: err.Error()}
	}
	defer func() { _ = hosts.Close() }() // a failure can't be reported anywhere

	e := newEngine()
	queue := func(ev job.Event) error { e.post(ev); return nil }
	endpoints, err := l.open(e, b, folder, func() control.Role { return control.Leads }, queue, queue)
	if err != nil {
		return job.Verdict{}, err
	}
	defer endpoints.close()
	pauses := newPauses(l.out, l.slurm != nil) // before agents start, because they would not wait for a stopped launcher
	defer pauses.end()
	stops := newDeadlines(l.Options, e.post)
	user := newUserSignals(l.Options, e)
	fromAgents := func(ev job.Event) {
		switch stop, signalled := ev.(job.StopAsked); {
		case !signalled:
			e.post(ev)
		case isUserSignal(stop.Signal):
			user.fromStep(stop.Signal)
		default:
			stops.stop(stop)
		}
	}
	starting, doneStarting := untilSignal(signals)
	others, err := l.startAgents(starting, endpoints.hub, l.sites, hosts.Addr(), secret[:], fromAgents)
	if err == nil {
		defer others.close()
	}
	if stopped := doneStarting(); stopped != nil {
		err = stopped
	}
	if err != nil {
		return job.Verdict{}, err
	}
	l.leaveQueue()
	if l.sites.placed == nil {
		if err := l.place(l.sites); err != nil {
			return job.Verdict{}, err
		}
	}
	j := job.New(l.rules(), time.Now())
	if err := l.offer(others.agents); err != nil {
		return job.Verdict{}, err
	}
	agent := process.NewAgent(secret[:], l.out.Lines, e.post)
	agent.Adopt()
	agent.OutliveToSave(os.Stderr)
	spawner := &spawner{host: l.host, own: agent, agents: others.agents, at: map[string]string{}}
	pauses.spawner, pauses.others = spawner, others
	e.agent, e.stops, e.pause, e.metrics = spawner, pauses.asked, pauses.pause, metrics
	command := commandLine(l.Command)
	entry, err := joblist.Enter(l.Runtime, joblist.Entry{
		Job: l.job, PID: os.Getpid(), Broker: l.broker, Seed: control.BrokerSeed(secret),
		Started: j.Started, Command: command, Folder: folder, User: l.User, Agents: l.Reach.Agents,
	})
	if err != nil {
		l.out.Warn(fmt.Sprintf("%v: gorun ps won't show this job", err))
	}
	defer entry.Leave()
	endpoints.server.EventLog.Begin(l.NP, len(l.sites.names), command, j.Started)
	e.views.Lead(true)
	e.views.Begin(l.described(j.Started))

	recruited := make(chan struct{})
	recruiting, stopRecruiting := context.WithCancel(ctx)
	defer stopRecruiting()
	go func() {
		defer close(recruited)
		others.recruit(recruiting, e.recruits, agentConfig{
			Job: l.job, Broker: l.broker, Gossip: hosts.Addr(), Secret: secret[:],
			Version: l.Version, NICs: l.NICs, Spot: l.Spot,
		})
	}()
	var asking sync.WaitGroup
	asking.Go(func() { stops.askSlurm(recruiting) })
	asking.Go(func() { stops.stopBeforeLimit(recruiting, l.out.Warn) })
	asking.Go(func() { l.slurm.watchNodes(recruiting, e) })
	relayed := make(chan struct{})
	go func() {
		defer close(relayed)
		for {
			select {
			case sig := <-signals:
				if n, ok := sig.(syscall.Signal); ok {
					stops.stop(job.StopAsked{Signal: n})
				}
			case h := <-hosts.Sightings():
				if h.State != rendezvous.Leaving { // the agent's exit follows, with its cause
					e.post(eventOfSighting(h))
				}
			case <-e.over:
				return
			}
		}
	}()
	l.out.Note(l.bin.Describe() + words.Plural(l.NP, "rank") + " on " + words.Plural(len(l.sites.names), "host") + l.means() + " · job " + l.job)
	endUserSignals := user.listen()
	stopWatching := watchPreemption(l.Spot, l.Environ, l.out.Warn, func(notice string) {
		e.post(job.DrainAsked{Host: l.host, By: notice, Leaves: true, Last: true})
	})
	v := e.supervise(ctx, j)
	stopWatching()
	endUserSignals()
	if ignored := l.ignored(v, j.Idle(v)); ignored != "" {
		l.out.Note(ignored)
	}
	<-relayed
	stopRecruiting()
	<-recruited
	asking.Wait()
	v = l.bringBack(others, j.FirstHost(), v, signals)
	others.close() // before agent.Close, which kills all child processes, including ssh and srun
	ending, ended := untilSignal(signals)
	context.AfterFunc(ending, e.views.Hurry)
	l.endViews(e, v, time.Now()) // likewise, because views may run commands
	_ = ended()                  // the exit status is already decided
	if left := agent.Close(job.DrainWithin); left > 0 {
		l.out.Warn(fmt.Sprintf("processes that can't be killed because they are blocked in the kernel: %d", left))
	}
	if err := metrics.Close(); err != nil {
		l.out.Warn("--metrics: " + err.Error())
	}
	v.Flight = l.recordedFlights()
	forgetFlights(l.State)
	told := v
	told.Resume = l.resumeAfter(v)
	if err := journal.KeepPast(l.State, endpoints.server.EventLog.Whole(told, time.Now())); err != nil {
		l.out.Warn(fmt.Sprintf("%v: gorun explain won't know this job; set XDG_STATE_HOME to use another directory", err))
	}
	entry.Leave() // first, so that a client that sees the end no longer finds the job listed
	endpoints.server.Close(told)
	return v, nil
}

func (l *launch) openMetrics() (*journal.MetricsFile, error) {
	if l.Metrics == "" {
		return nil, nil
	}
	m, err := journal.OpenMetrics(l.Metrics, l.Checkpoint.Resume)
	if err != nil {
		return nil, refuse("--metrics: %v", err)
	}
	return m, nil
}

func (l *launch) rules() job.Rules {
	least, most := 0, 0
	if l.elastic() {
		least, most = cmp.Or(l.MinNP, l.NP), cmp.Or(l.MaxNP, l.NP)
	}
	capacity := l.sites.capacity
	if len(l.Hosts) == 0 && l.host != coordinatorsName {
		capacity = []int{machine.Here().Cores * machine.RanksPerCore} // the limit that check enforces
	}
	stacks := ""
	if dir := l.flightFolder(l.host); dir != "" && l.host != coordinatorsName {
		stacks = ", in " + dir
	}
	var hostStall time.Duration // by default, only until gossip reports the pause
	if l.StallSet || l.Stall != DefaultStall {
		hostStall = l.Stall
	}
	return job.Rules{
		Stall: l.Stall, HostStall: hostStall, MoreRestarts: !l.RestartsSet && l.Restarts == DefaultRestarts,
		Stacks: stacks, Job: l.job, Host: l.host, NP: l.NP, Spares: l.Spares, Oversubscribe: l.Oversubscribe, Restarts: l.Restarts, GangRestarts: l.RestartsSet,
		MemoryAdvice: l.MemoryAdvice, Gang: l.Gang, Warm: l.warm(), Source: l.bin.Source, StartTimeout: l.StartTimeout, Grace: l.Grace,
		Checkpoint: l.Checkpoint.Dir != "", MinNP: least, MaxNP: most, ElasticTimeout: l.ElasticTimeout, EvictSlow: l.EvictSlow,
		HostTimeout: l.hostTimeout(), HostsReturn: l.host == coordinatorsName || l.Reach.Each != nil,
		Joins: l.host == coordinatorsName || l.Reach.Look != nil,
		Sites: l.sites.names, Capacity: capacity, Placed: l.sites.placed,
	}
}
