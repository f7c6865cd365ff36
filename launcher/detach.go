package launcher

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/internal/broker"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	maxVoters       = 3                // size of the coordinators' Raft group, which tolerates one failure
	maxReplicas     = 5                // voters plus standbys
	beginWithin     = 30 * time.Second // timeout for a detached job to start
	beginPoll       = 50 * time.Millisecond
	maxCommandBytes = 64 << 10        // limit in bytes on the command line sent to coordinators
	askWithin       = 2 * time.Second // timeout for a coordinator's response
)

// A Lasting is a handle on a job agent or coordinator replica that can outlive the process that started it. Leave
// releases the handle and leaves the process running.
type Lasting interface{ Leave() error }

// detach starts a detached job, which keeps running after the launcher exits. It hands the job over to coordinator
// replicas on the job's hosts, and returns once the job has started.
func (l *launch) detach(signals <-chan os.Signal) (job.Verdict, error) {
	if err := l.checkReadable(); err != nil {
		return job.Verdict{}, err
	}
	ctx, cancel := context.WithCancelCause(l.out.Log.WithContext(context.Background()))
	defer cancel(nil)
	left := make(chan struct{})
	defer close(left)
	go func() { // exits when detach returns
		select {
		case s := <-signals:
			if n, ok := s.(syscall.Signal); ok {
				cancel(errSignalled{n})
			}
		case <-left:
		}
	}()
	var secret [control.SecretBytes]byte
	_, _ = rand.Read(secret[:]) // never fails
	b, err := broker.Start(ctx, broker.Config{Bind: l.Bind, Secret: secret})
	if err != nil {
		return job.Verdict{}, &Refusal{Status: control.StatusNoHost, Text: err.Error()}
	}
	defer b.Close()
	nc, err := b.Connect()
	if err != nil {
		return job.Verdict{}, err
	}
	defer nc.Close()
	hub, err := control.NewHub(nc, l.job, rendezvous.NewMemory(), workerEvents{func(job.Event) error { return nil }})
	if err != nil {
		return job.Verdict{}, err
	}
	defer func() { _ = hub.Close() }() // nothing is left to send
	l.broker = b.Addr()
	ended := func(e job.Event) { // called if an agent or coordinator exits during startup
		if lost, ok := e.(job.HostLost); ok {
			cancel(&Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf("host %s: %s", lost.Host, lost.Why)})
		}
	}
	spec, replicas, err := l.startCoordinators(ctx, hub, secret, ended, cancel)
	if replicas != nil {
		defer replicas.close()
	}
	if err != nil {
		return job.Verdict{}, err
	}
	l.brokers = spec.Keepers.brokers
	agents := newRemoteAgents(l, ended, map[string]control.AgentHello{})
	defer agents.close()
	failed := agents.boot(ctx, l.sites.others, agentConfig{
		Job: l.job, Broker: spec.Keepers.brokers(""), Gossip: spec.Keepers.gossip(), Secret: secret[:],
		Version: l.Version, NICs: l.NICs, Spot: l.Spot, Lasting: true,
	})
	if len(failed) > 0 {
		return job.Verdict{}, rootCause(ctx, failed.refusal())
	}
	l.leaveQueue()
	if err := l.begun(ctx, spec, secret); err != nil {
		return job.Verdict{}, err
	}
	for _, c := range []*remoteAgents{replicas, agents} {
		c.leave()
	}
	l.out.Note(l.bin.Describe() + words.Plural(l.NP, "rank") + " on " + words.Plural(len(l.sites.names), "host") + l.means() +
		" · job " + l.job + ": see gorun logs -f " + l.job)
	l.printPageURLs()
	return job.Verdict{Job: l.job, OK: true}, nil
}

// startCoordinators starts the coordinator replicas and sends them the job. It calls refused if a replica rejects
// the job.
func (l *launch) startCoordinators(
	ctx context.Context, hub *control.Hub, secret [control.SecretBytes]byte,
	ended func(job.Event), refused func(error),
) (spec coordinatorSpec, c *remoteAgents, err error) {
	own := *l
	own.Reach = Reach{Each: l.Reach.Keep, Addr: l.Reach.Addr}
	names := l.coordinatorHosts()
	c = newRemoteAgents(&own, ended, map[string]control.AgentHello{})
	accepted := make(chan control.AgentNews, len(names))
	c.agents, err = hub.ServeAgents(func(n control.AgentNews) error {
		switch {
		case n.Kept:
			accepted <- n // once per replica
		case n.Refused != "":
			refused(refuse("%s", n.Refused))
		default:
			return c.news(n)
		}
		return nil
	})
	if err != nil {
		return spec, c, err
	}
	defer l.startProbe()()
	failed := c.boot(ctx, names, agentConfig{
		Probe: l.probe, Job: l.job, Broker: l.broker, Secret: secret[:],
		Version: l.Version, NICs: l.NICs, Lasting: true, Keeper: true,
	})
	if len(failed) == 0 {
		failed = c.await(ctx, names)
	}
	if len(failed) > 0 {
		return spec, c, rootCause(ctx, failed.refusal())
	}
	if err := l.shareCheckpoints(c.hello); err != nil { // no lock needed: all hellos have arrived
		return spec, c, err
	}
	offer := own.offer
	if l.resumed != nil {
		offer, own.task = l.resumed.offer, l.resumed.spec.Task
	}
	if err := offer(c.agents); err != nil {
		return spec, c, err
	}
	if spec, err = l.coordinatorSpec(c, names, &own); err != nil {
		return spec, c, err
	}
	order, err := json.Marshal(spec)
	if err != nil {
		return spec, c, err
	}
	for _, host := range names {
		c.agents.Order(host, control.AgentOrder{Keep: order})
	}
	for range names {
		select {
		case <-accepted:
		case <-ctx.Done(): // a replica exited or a signal arrived; no timeout, as fetching files may be slow
			return spec, c, rootCause(ctx, context.Cause(ctx))
		}
	}
	return spec, c, nil
}

// coordinatorHosts chooses the hosts that run coordinator replicas. With three or more replicas, the job survives
// the loss of any one. Two replicas tolerate no more failures than one, so a job with two hosts gets one replica.
// For a resumed job, the result always includes the majority of hosts whose stored records allowed it to resume.
func (l *launch) coordinatorHosts() []string {
	var names, quorum []string
	if l.resumed != nil {
		quorum = l.resumed.Quorum
	}
	for _, h := range slices.Concat(quorum, l.sites.names, l.Reach.Hosts) {
		if !slices.Contains(names, h) {
			names = append(names, h)
		}
	}
	if len(names) < maxVoters {
		return names[:max(1, len(quorum))]
	}
	return names[:max(min(len(names), maxReplicas), len(quorum))]
}

// coordinatorSpec returns the job description that is sent to the coordinator replicas.
func (l *launch) coordinatorSpec(c *remoteAgents, names []string, offered *launch) (coordinatorSpec, error) {
	s := coordinatorSpec{
		Options: l.Options, First: min(len(names), maxVoters), Wanted: len(names), Source: l.bin.Source, Task: offered.task,
		Names: l.sites.names, Capacity: l.sites.capacity, Placed: l.sites.placed, UID: os.Geteuid(), Began: l.began,
		Shown: words.Plural(l.NP, "rank") + " on " + words.Plural(len(l.sites.names), "host") + l.means() + " · job " + l.job,
	}
	voters := names[:s.First]
	if l.resumed != nil {
		l.resumed.carryOver(&s, voters)
	} else {
		s.Run = l.described(l.began)
		s.Record = jobstore.Record{
			ID: l.job + "-" + rand.Text(), Job: l.job, User: l.User, Command: commandLine(l.Command), Started: l.began,
			Voters: voters, Hosts: l.sites.names, Checkpoints: l.Checkpoint.Dir != "",
		}
	}
	s.Options.Command = abridged(l.Command, l.ProgramAt)
	s.Options.Hosts, s.Options.Args, s.Options.Files, s.Options.Forward = nil, nil, nil, nil // the task covers these
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, host := range names {
		var at coordinatorAddr
		if err := json.Unmarshal([]byte(c.hello[host].Addr), &at); err != nil {
			return s, fmt.Errorf("coordinator on %s: invalid address: %w", host, err)
		}
		s.Keepers = append(s.Keepers, at)
	}
	return s, nil
}

// abridged shortens a command line to fit into a message, by replacing excess arguments with "...". Ranks are
// unaffected, because their arguments are sent separately, in a control.Task.
func abridged(command []string, programAt int) []string {
	bytes := 0
	for i, word := range command {
		bytes += len(word) + 1
		if bytes > maxCommandBytes && i > programAt {
			return append(slices.Clone(command[:i]), "...")
		}
	}
	return command
}

// begun polls the coordinator replicas until they report that the detached job has started. It fails after
// beginWithin.
func (l *launch) begun(ctx context.Context, spec coordinatorSpec, secret [control.SecretBytes]byte) error {
	ctx, cancel := context.WithTimeoutCause(ctx, beginWithin, fmt.Errorf("the job did not start within %v", beginWithin))
	defer cancel()
	var last error
	for {
		last = askBegun(ctx, spec.Keepers.brokers(""), control.BrokerSeed(secret), l.job)
		if last == nil {
			return nil
		}
		timer := time.NewTimer(beginPoll)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return rootCause(ctx, &Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf("%v: %v", context.Cause(ctx), last)})
		}
	}
}

// rootCause returns the signal or Refusal that canceled ctx, if any, because err is then only a consequence of it.
// Otherwise it returns err.
func rootCause(ctx context.Context, err error) error {
	var stopped errSignalled
	var ended *Refusal
	switch cause := context.Cause(ctx); {
	case errors.As(cause, &stopped):
		return stopped
	case errors.As(cause, &ended):
		return ended
	}
	return err
}

func askBegun(ctx context.Context, brokers, seed, job string) error {
	v, err := control.Visit(ctx, job, brokers, seed)
	if err != nil {
		return err
	}
	defer v.Close()
	missing, err := v.Begun(ctx)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("no response from %s", strings.Join(missing, ", "))
	}
	return nil
}

// leave releases the handles on all agents or coordinator replicas that c has started, and leaves those processes
// running.
func (c *remoteAgents) leave() {
	c.mu.Lock()
	c.ending = true
	booted := slices.Clone(c.booted)
	c.mu.Unlock()
	for _, b := range booted {
		if l, ok := b.(Lasting); ok {
			_ = l.Leave() // the job handles a lost host itself
		}
	}
	c.watch.Wait()
}

// refusal returns an error that lists the failed hosts and their reasons.
func (f failures) refusal() *Refusal {
	return &Refusal{Status: statusOf(f[0].err), Text: f[0].String(), Lines: f.rest()}
}
