package launcher

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/internal/jobfiles"
	"github.com/gorun-ml/gorun/launcher/internal/sharing"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/membership"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

// AgentReady is the line that a job agent prints on standard output once it is connected to its launcher.
const AgentReady = "gorun agent ready"

// agentConfig is a job agent's configuration. It contains the job's secret, so it is always passed as the first
// line of standard input, where other users can't see it.
type agentConfig struct {
	Job     string   `json:"job"`
	Host    string   `json:"host"`   // the job's name for this host; "" means the hostname
	Broker  string   `json:"broker"` // comma-separated addresses
	Gossip  string   `json:"gossip"` // comma-separated gossip addresses to join
	Secret  []byte   `json:"secret"`
	Version string   `json:"version"`
	Lasting bool     `json:"lasting,omitempty"` // keep running after EOF on standard input
	NICs    []string `json:"nics,omitempty"`    // interfaces or subnets to use
	Agent   string   `json:"agent,omitempty"`   // the agent's name, if it is not the first on its host
	Slots   int      `json:"slots,omitempty"`   // slots to take when joining a running job
	Spot    bool     `json:"spot,omitempty"`    // poll the cloud for preemption notices
	Keeper  bool     `json:"keeper,omitempty"`  // run a coordinator replica instead of ranks
	Step    bool     `json:"step,omitempty"`    // started by srun, so signals are meant for the whole job
	User    string   `json:"user,omitempty"`    // the job's owner, which the cluster agent reports to clients

	// HostTimeout is how long the agent waits for a silent launcher.
	HostTimeout time.Duration `json:"host_timeout,omitempty"`
	// Listing is the entry under which the host's cluster agent lists an attached job for gorun ps. The launcher's
	// own entry is not enough, because the launcher may belong to another user or run on a host without a cluster
	// agent.
	Listing *joblist.Entry `json:"listing,omitempty"`
	// Probe asks the agent to test its access to the checkpoint directory.
	Probe *sharing.Probe `json:"probe,omitempty"`
}

// leaveSignal notifies a job agent that its host is about to shut down and must be drained.
const leaveSignal = syscall.SIGUSR1

const (
	maxConfigBytes = 64 << 10
	configTimeout  = control.DefaultHostTimeout // the job's own timeout is in the configuration
	freePorts      = 8
	agentLeave     = 2 * time.Second
)

// A JobAgent runs one job's processes on one host. On the launcher's orders, it starts and monitors ranks and
// spares (standby processes that can replace a rank). It stops them all when its standard input is closed or the
// launcher becomes unreachable. It forwards the signals that it receives to the launcher.
type JobAgent struct {
	Version  string                         // gorun's version
	Environ  []string                       // environment that ranks and spares inherit
	Setenv   func(name, value string) error // changes this process's environment, for libraries that read it
	Runtime  string                         // directory that gorun ps reads
	Stores   string                         // directory in which cluster hosts store detached jobs; "" for none
	StoreKey []byte                         // 32-byte key that encrypts the job descriptions in Stores
	In       io.Reader
	Out      io.Writer
	Err      io.Writer
	Signals  <-chan os.Signal
	Reach    func() Reach     // returns how a coordinator starts agents on hosts that join the job; may be nil
	Now      func() time.Time // this host's clock; nil means time.Now
}

// Run runs the agent until it is done, and returns the exit status.
func (a JobAgent) Run() int {
	l, rest, err := readConfig(a.In)
	if node, _ := envlist.Lookup(a.Environ)("SLURMD_NODENAME"); l.Step && node != "" {
		l.Host = node // the launcher knows Slurm's name, which may differ from the hostname
	}
	if err == nil && l.Version != a.Version {
		err = &Refusal{
			Status: control.StatusDisagree,
			Text:   fmt.Sprintf("this host has gorun %s, the launcher is %s: install the same version on all hosts", a.Version, l.Version),
		}
	}
	switch {
	case err != nil:
	case l.Keeper:
		err = a.coordinate(l)
	default:
		err = a.serve(l, rest)
	}
	if err == nil {
		return 0
	}
	_, _ = fmt.Fprintln(a.Err, words.Line(err.Error())) // nowhere to report a write error
	var r *Refusal
	if errors.As(err, &r) {
		return r.Status
	}
	if errors.Is(err, control.ErrAuth) {
		return control.StatusAuth
	}
	return control.StatusTemporary
}

// readConfig reads the agentConfig from the first line of in, with a size limit and a timeout.
func readConfig(in io.Reader) (l agentConfig, rest io.Reader, err error) {
	r := bufio.NewReaderSize(in, maxConfigBytes)
	type result struct {
		line []byte
		err  error
	}
	read := make(chan result, 1)
	go func() { // not joined after a timeout, because the process then exits
		line, err := r.ReadSlice('\n')
		read <- result{line, err}
	}()
	const remedy = "gorun agent --job is started by gorun, not by hand"
	timer := time.NewTimer(configTimeout)
	defer timer.Stop()
	select {
	case got := <-read:
		if got.err != nil {
			return l, nil, fmt.Errorf("no configuration from a launcher on standard input: %w: %s", got.err, remedy)
		}
		if err := json.Unmarshal(got.line, &l); err != nil {
			return l, nil, fmt.Errorf("the configuration on standard input is malformed: %w: %s", err, remedy)
		}
	case <-timer.C:
		return l, nil, fmt.Errorf("no configuration from a launcher on standard input within %v: %s", configTimeout, remedy)
	}
	if len(l.Secret) != control.SecretBytes {
		return l, nil, fmt.Errorf("the configuration's secret has %d bytes, want %d: %s", len(l.Secret), control.SecretBytes, remedy)
	}
	if l.Host == "" {
		l.Host, _ = os.Hostname()
	}
	return l, r, nil
}

// routed returns the IP address that the job's processes on this host listen on. That is the address that matches
// l.NICs (the --nic flag) or, without that flag, the source address of connections to the launcher.
func (l agentConfig) routed() (string, error) {
	first, _, _ := strings.Cut(l.Broker, ",")
	if len(l.NICs) > 0 {
		there, _, _ := net.SplitHostPort(first) // dialing reports a malformed address
		addr, err := machine.OwnAddress(l.NICs, there)
		if err != nil {
			return "", &Refusal{Status: control.StatusNoHost, Text: err.Error()}
		}
		return addr, nil
	}
	addr, err := machine.RouteTo(first)
	if err != nil {
		return "", fmt.Errorf("no route from %s to the launcher at %s: %w", l.Host, first, err)
	}
	return addr, nil
}

// hostAgent is the state of a running job agent.
type hostAgent struct {
	host    string
	name    string // the agent's name
	environ []string
	client  *control.Client
	agent   *process.Agent
	ctx     context.Context
	stager  *jobfiles.Stager
	files   *jobfiles.Sender
	done    uint64 // sequence number of the last executed order
}

// serve runs the job agent's main loop.
func (a JobAgent) serve(l agentConfig, rest io.Reader) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	var secret [control.SecretBytes]byte
	copy(secret[:], l.Secret)
	addr, err := l.routed()
	if err != nil {
		return err
	}
	client, err := control.Dial(ctx, control.Env{Job: l.Job, Broker: l.Broker, Member: "agent " + l.agentName(), Host: l.Host, HostTimeout: l.HostTimeout}, secret)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // nothing is left to send
	folder, remove, err := jobfiles.NewDir(l.Job)
	if err != nil {
		return fmt.Errorf("cannot create the job's directory on %s: %w%s", l.Host, err, jobfiles.DirAdvice(err))
	}
	defer remove()
	if resolved, err := filepath.EvalSymlinks(folder); err == nil { // the path that ranks will see
		folder = resolved
	}
	hosts, err := membership.Start(membership.Config{Group: "gorun " + l.Job, Host: l.agentName(), Bind: addr, Key: control.GossipKey(secret)})
	if err != nil {
		return err
	}
	defer func() { _ = hosts.Close() }() // a failure can't be reported anywhere
	if err := hosts.Join(ctx, strings.Split(l.Gossip, ",")...); err != nil {
		return err
	}
	now := a.Now
	if now == nil {
		now = time.Now
	}
	serving, endServing := context.WithCancel(ctx)
	defer endServing()
	h := &hostAgent{host: l.Host, name: l.agentName(), environ: a.Environ, client: client, ctx: serving}
	h.files = jobfiles.NewSender(l.Host, folder, l.HostTimeout, h.newsWithin)
	h.stager = jobfiles.NewStager(folder, jobfiles.ProgramCache(), func(digest string, w io.Writer) error { return client.Fetch(ctx, digest, w) })
	h.agent = process.NewAgent(secret[:], h.lines, h.post)
	h.agent.Adopt()
	forgetFlights(journal.StateFolder(envlist.Lookup(a.Environ)))
	free, err := ports.Free(addr, freePorts)
	if err != nil {
		return fmt.Errorf("no free port for MASTER_PORT: %w", err)
	}
	if err := h.news(control.AgentNews{Hello: &control.AgentHello{
		PID: os.Getpid(), Addr: addr, Ports: free, Cores: cgroup.Processors(), Now: float64(now().UnixMicro()) / 1e6,
		Host: l.Host, Slots: l.Slots, Machine: reachedAs(envlist.Lookup(a.Environ)), Access: l.Probe.Answer(),
		RankPorts: ports.Block(addr, tfPorts),
	}}); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(a.Out, AgentReady); err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	go func() { // runs until the process exits
		_, _ = io.Copy(io.Discard, rest)
		if !l.Lasting {
			cancel(errEnded)
		}
	}()
	go func() { // runs until the process exits
		for s := range a.Signals {
			n, ok := s.(syscall.Signal)
			switch {
			case ok && isUserSignal(n) && l.Step:
				h.post(job.StopAsked{Signal: n}) // the launcher only forwards it to ranks
			case ok && n == syscall.SIGUSR2: // agents ignore it
			case ok && n == leaveSignal:
				h.post(job.DrainAsked{Leaves: true})
			case ok && l.Lasting: // a detached job continues without this host
				cancel(errEnded)
			case ok:
				h.post(job.StopAsked{Signal: n}) // the launcher decides what to do
			}
		}
	}()
	go func() { // discard gossip; the control client detects the loss of the launcher
		for range hosts.Sightings() {
		}
	}()
	warn := func(line string) { _, _ = fmt.Fprintln(a.Err, line) } // nowhere to report a write error
	defer watchPreemption(l.Spot, a.Environ, warn, func(notice string) { h.post(job.DrainAsked{By: notice, Leaves: true}) })()
	err = h.executeOrders()
	if errors.Is(err, errDismissed) {
		defer func() { _ = hosts.Vanish() }() // exit quickly to free the slots
	}
	endServing() // abandon messages that are still unsent
	if !errors.Is(err, errDismissed) {
		h.awaitSaves(warn)
	}
	h.agent.Close(job.DrainWithin)
	if errors.Is(err, errDismissed) && h.files.Finish(ctx, !l.Lasting) && h.awaitReceipt() {
		_ = os.RemoveAll(h.stager.WorkDir()) // a leftover only costs space
	}
	cancel(err)
	if errors.Is(context.Cause(ctx), errEnded) {
		return nil
	}
	return err
}

var (
	// errEnded means that the launcher has stopped this agent or is gone.
	errEnded = errors.New("the launcher stopped this agent")
	// errDismissed means that the launcher sent an explicit order to stop.
	errDismissed = fmt.Errorf("%w by an order", errEnded)
)

// executeOrders executes the launcher's orders until it is dismissed or the connection fails.
func (h *hostAgent) executeOrders() error {
	for {
		orders, err := h.client.Orders(h.ctx, h.name, h.done)
		if err != nil {
			return err
		}
		for _, o := range orders {
			if o.Seq <= h.done {
				continue
			}
			h.done = o.Seq
			switch {
			case o.Start != nil:
				h.start(*o.Start)
			case o.Signal != nil:
				h.agent.Signal(o.Signal.Member, syscall.Signal(o.Signal.Signal))
			case o.Label != nil:
				h.agent.Label(o.Label.Member, o.Label.Rank)
			case o.EndWarm:
				h.agent.EndWarm()
			case o.Pause:
				h.client.LauncherPauses(true)
				h.agent.Pause()
				_ = h.news(control.AgentNews{Paused: true}) // executeOrders detects a broken connection
			case o.Resume:
				h.agent.Resume()
				h.client.LauncherPauses(false)
			case o.End:
				if dir := journal.StateFolder(envlist.Lookup(h.environ)); !journal.HasPast(dir, o.Past) {
					_ = journal.KeepPast(dir, o.Past) // other hosts have a copy
				}
				return errDismissed
			}
		}
	}
}

// awaitReceipt waits up to agentLeave for the launcher to confirm that it has received the files that this host's
// ranks saved. It reports whether the confirmation arrived.
func (h *hostAgent) awaitReceipt() bool {
	ctx, cancel := context.WithTimeout(context.Background(), agentLeave)
	defer cancel()
	for {
		orders, err := h.client.Orders(ctx, h.name, h.done)
		if err != nil {
			return false
		}
		for _, o := range orders {
			h.done = o.Seq
			if o.Received {
				return true
			}
		}
	}
}

// start stages the job's files, starts one worker process (a rank or a spare), and reports its PID or the error to
// the launcher.
func (h *hostAgent) start(o control.StartOrder) {
	pid := 0
	h.stager.ReportProgress(h.host, o.Member, h.news)
	spec, err := h.stager.Stage(o.Task)
	if err == nil {
		spec.Member, spec.Rank, spec.Warm = o.Member, o.Rank, o.Warm
		spec.Env = withFlights(rankEnviron(envlist.Merge(h.environ, spec.Env), strings.Split(string(o.Env), "\x00")))
		if spec.Dir == h.stager.WorkDir() {
			h.files.Starting(h.ctx, o.Member)
		}
		pid, err = h.agent.Start(spec)
	}
	if err != nil {
		h.post(job.NotStarted{Member: o.Member, Err: fmt.Errorf("on %s: %w", h.host, err)})
		return
	}
	h.post(job.Started{Member: o.Member, PID: pid})
}

// lines sends lines of a rank's standard output or standard error to the launcher.
func (h *hostAgent) lines(stderr bool, rank int, raw, prefixed []byte) {
	// executeOrders detects a broken connection.
	_ = h.news(control.AgentNews{Output: &control.AgentOutput{Rank: rank, Error: stderr, Raw: raw, Shown: prefixed}})
}

// post sends an event to the launcher.
func (h *hostAgent) post(e job.Event) {
	switch e := e.(type) {
	case job.Exited:
		h.files.Exited(h.ctx, e.Member)
	case job.NotStarted:
		h.files.Exited(h.ctx, e.Member)
	}
	if n := job.NewsOf(e); n != nil {
		_ = h.news(*n) // executeOrders detects a broken connection
	}
}

func (h *hostAgent) news(n control.AgentNews) error { return h.newsWithin(h.ctx, n) }

func (h *hostAgent) newsWithin(ctx context.Context, n control.AgentNews) error {
	n.Host = h.name
	return h.client.News(ctx, n)
}
