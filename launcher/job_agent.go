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

	"github.com/gorun-ml/gorun/internal/cgroup"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/ports"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/membership"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

// AgentReady is what a job agent writes to standard output once it serves its launcher.
const AgentReady = "gorun agent ready"

// agentConfig is all that a job agent has to know. It is the first line of its standard input,
// whatever has started it: the secret in it is for nobody else's eyes.
type agentConfig struct {
	Job     string   `json:"job"`
	Host    string   `json:"host"`   // how the job calls this host; "" for what the host calls itself
	Broker  string   `json:"broker"` // one, or several with commas between
	Gossip  string   `json:"gossip"` // address of the launcher's membership, or of several
	Secret  []byte   `json:"secret"`
	Version string   `json:"version"`
	Lasting bool     `json:"lasting,omitempty"` // it lives on when its standard input ends
	NICs    []string `json:"nics,omitempty"`    // interfaces or subnets to use
	Agent   string   `json:"agent,omitempty"`   // the agent's name, where it is not the first of its host
	Slots   int      `json:"slots,omitempty"`   // that it takes, where the job runs already
	Spot    bool     `json:"spot,omitempty"`    // it asks its cloud whether the host is about to go
	Keeper  bool     `json:"keeper,omitempty"`  // it is to keep the job, not to run ranks
	Step    bool     `json:"step,omitempty"`    // srun has started it, so that its signals are meant for the whole job
	User    string   `json:"user,omitempty"`    // whose job it is: the host's agent reads it, and tells who asks

	// Listing lets the host's agent list an attached job, whose launcher may be another user's or on a host without an agent.
	Listing *joblist.Entry `json:"listing,omitempty"`
	// Probe asks for the agent's access to the checkpoint folder.
	Probe *folderProbe `json:"probe,omitempty"`
}

// leaveSignal tells a job agent that its host is about to go: ranks are to leave it.
const leaveSignal = syscall.SIGUSR1

const (
	letterBytes  = 64 << 10
	letterWithin = 10 * time.Second
	freePorts    = 8
	agentLeave   = 2 * time.Second
)

// JobAgent runs one host's share of a job: it starts and watches candidates as the launcher
// orders, and ends all of them when its standard input ends or the launcher can't be reached
// any more. Signals it passes on.
type JobAgent struct {
	Version  string                         // of gorun
	Environ  []string                       // that candidates inherit
	Setenv   func(name, value string) error // changes this process's environment, for libraries that read it
	Runtime  string                         // folder that gorun ps looks into
	Stores   string                         // folder in which the cluster's hosts store detached jobs; "" for none
	StoreKey []byte                         // 32 bytes that encrypt the secrets there
	In       io.Reader
	Out      io.Writer
	Err      io.Writer
	Signals  <-chan os.Signal
	Reach    func() Reach     // how a keeper has agents started on hosts that join; nil where it can't
	Now      func() time.Time // this host's clock; nil for the real one
}

// Run returns the exit status.
func (a JobAgent) Run() int {
	l, rest, err := readLetter(a.In)
	if err == nil && l.Version != a.Version {
		err = &Refusal{Status: control.StatusDisagree, Text: fmt.Sprintf("this host has gorun %s, the launcher is %s: install the same on all hosts", a.Version, l.Version)}
	}
	switch {
	case err != nil:
	case l.Keeper:
		err = a.keep(l)
	default:
		err = a.serve(l, rest)
	}
	if err == nil {
		return 0
	}
	_, _ = fmt.Fprintln(a.Err, words.Line(err.Error())) // there is nowhere else to say it
	var r *Refusal
	if errors.As(err, &r) {
		return r.Status
	}
	if errors.Is(err, control.ErrAuth) {
		return control.StatusAuth
	}
	return control.StatusTemporary
}

// readLetter takes the first line off in. Memory is bounded, and so is the wait.
func readLetter(in io.Reader) (l agentConfig, rest io.Reader, err error) {
	r := bufio.NewReaderSize(in, letterBytes)
	type result struct {
		line []byte
		err  error
	}
	read := make(chan result, 1)
	go func() { // not joined where nothing comes: the process is about to end
		line, err := r.ReadSlice('\n')
		read <- result{line, err}
	}()
	const remedy = "gorun agent --job is started by gorun, not by people"
	timer := time.NewTimer(letterWithin)
	defer timer.Stop()
	select {
	case got := <-read:
		if got.err != nil {
			return l, nil, fmt.Errorf("no letter from a launcher on standard input: %w: %s", got.err, remedy)
		}
		if err := json.Unmarshal(got.line, &l); err != nil {
			return l, nil, fmt.Errorf("the letter on standard input is malformed: %w: %s", err, remedy)
		}
	case <-timer.C:
		return l, nil, fmt.Errorf("no letter from a launcher on standard input within %v: %s", letterWithin, remedy)
	}
	if len(l.Secret) != control.SecretBytes {
		return l, nil, fmt.Errorf("the letter's secret has %d bytes, want %d: %s", len(l.Secret), control.SecretBytes, remedy)
	}
	if l.Host == "" {
		l.Host, _ = os.Hostname()
	}
	return l, r, nil
}

// routed is the address of this host that its part of the job listens on: the one from which
// the launcher is reached, where nothing else was asked for.
func (l agentConfig) routed() (string, error) {
	first, _, _ := strings.Cut(l.Broker, ",")
	if len(l.NICs) > 0 {
		there, _, _ := net.SplitHostPort(first) // dialling it says what is wrong
		addr, err := machine.OwnAddress(l.NICs, there)
		if err != nil {
			return "", &Refusal{Status: control.StatusNoHost, Text: err.Error()}
		}
		return addr, nil
	}
	addr, err := machine.RouteTo(first)
	if err != nil {
		return "", fmt.Errorf("no way from %s to the launcher at %s: %w", l.Host, first, err)
	}
	return addr, nil
}

// hostAgent is a job agent at work.
type hostAgent struct {
	host    string
	name    string // of the agent
	environ []string
	client  *control.Client
	agent   *process.Agent
	ctx     context.Context
	stock   *supplies
	files   *fileSender
	done    uint64 // the last order that was carried out
}

// serve does all the work of a job agent.
func (a JobAgent) serve(l agentConfig, rest io.Reader) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	var secret [control.SecretBytes]byte
	copy(secret[:], l.Secret)
	addr, err := l.routed()
	if err != nil {
		return err
	}
	client, err := control.Dial(ctx, control.Env{Job: l.Job, Broker: l.Broker, Member: "agent " + l.known(), Host: l.Host}, secret)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // the launcher is gone, or has all it needs
	folder, remove, err := workFolder(l.Job)
	if err != nil {
		return fmt.Errorf("folder for the job on %s: %w%s", l.Host, err, room(err))
	}
	defer remove()
	if resolved, err := filepath.EvalSymlinks(folder); err == nil { // as ranks will name it
		folder = resolved
	}
	hosts, err := membership.Start(membership.Config{Group: "gorun " + l.Job, Host: l.known(), Bind: addr, Key: control.GossipKey(secret)})
	if err != nil {
		return err
	}
	defer func() { _ = hosts.Close() }() // nobody is left to be told
	if err := hosts.Join(ctx, strings.Split(l.Gossip, ",")...); err != nil {
		return err
	}
	now := a.Now
	if now == nil {
		now = time.Now
	}
	serving, endServing := context.WithCancel(ctx)
	defer endServing()
	h := &hostAgent{host: l.Host, name: l.known(), environ: a.Environ, client: client, ctx: serving}
	h.files = &fileSender{host: l.Host, folder: folder, news: h.newsWithin}
	h.stock = newSupplies(folder, programCache(), func(digest string, w io.Writer) error { return client.Fetch(ctx, digest, w) })
	h.agent = process.NewAgent(secret[:], h.lines, h.tell)
	h.agent.Adopt()
	forgetFlights(journal.StateFolder(lookIn(a.Environ)))
	free, err := ports.Free(addr, freePorts)
	if err != nil {
		return fmt.Errorf("no free port for MASTER_PORT: %w", err)
	}
	if err := h.news(control.AgentNews{Hello: &control.AgentHello{
		PID: os.Getpid(), Addr: addr, Ports: free, Cores: cgroup.Processors(), Now: float64(now().UnixMicro()) / 1e6,
		Host: l.Host, Slots: l.Slots, Machine: reachedAs(lookIn(a.Environ)), Access: l.Probe.answer(),
	}}); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(a.Out, AgentReady); err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	go func() { // ends with the process
		_, _ = io.Copy(io.Discard, rest)
		if !l.Lasting {
			cancel(errEnded)
		}
	}()
	go func() { // ends with the process
		for s := range a.Signals {
			n, ok := s.(syscall.Signal)
			switch {
			case ok && isUserSignal(n) && l.Step:
				h.tell(job.StopAsked{Signal: n}) // the launcher only sends it on
			case ok && n == syscall.SIGUSR2: // means nothing to an agent
			case ok && n == leaveSignal:
				h.tell(job.DrainAsked{Leaves: true})
			case ok && l.Lasting: // nobody waits at a terminal: this host leaves the job
				cancel(errEnded)
			case ok:
				h.tell(job.StopAsked{Signal: n}) // what follows from it is the launcher's to decide
			}
		}
	}()
	go func() { // a host that sees the launcher's no more has nothing to do with it: client ends
		for range hosts.Sightings() {
		}
	}()
	warn := func(line string) { _, _ = fmt.Fprintln(a.Err, line) } // there is nowhere else to say it
	defer heedNotice(l.Spot, a.Environ, warn, func(notice string) { h.tell(job.DrainAsked{By: notice, Leaves: true}) })()
	err = h.obey()
	if errors.Is(err, errDismissed) {
		defer func() { _ = hosts.Vanish() }() // its slots are wanted
	}
	endServing() // what still waits to be told isn't any more
	h.agent.Close(job.DrainWithin)
	if errors.Is(err, errDismissed) && h.files.finish(ctx, !l.Lasting) && h.awaitReceipt() {
		_ = os.RemoveAll(h.stock.work) // a leftover only costs space
	}
	cancel(err)
	if errors.Is(context.Cause(ctx), errEnded) {
		return nil
	}
	return err
}

var (
	// errEnded means that the launcher wants this agent no more, or is gone.
	errEnded = errors.New("the launcher has ended it")
	// errDismissed means that it has said so.
	errDismissed = fmt.Errorf("%w by an order", errEnded)
)

// obey carries out orders until there can be none any more.
func (h *hostAgent) obey() error {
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
			case o.Pause:
				h.client.LauncherPauses(true)
				h.agent.Pause()
				_ = h.news(control.AgentNews{Paused: true}) // obey notices what is wrong
			case o.Resume:
				h.agent.Resume()
				h.client.LauncherPauses(false)
			case o.End:
				if dir := journal.StateFolder(lookIn(h.environ)); !journal.HasPast(dir, o.Past) {
					_ = journal.KeepPast(dir, o.Past) // else other hosts know
				}
				return errDismissed
			}
		}
	}
}

// awaitReceipt reports whether the launcher confirms that it has the files that were sent.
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

// start starts a candidate, and tells whether it runs.
func (h *hostAgent) start(o control.StartOrder) {
	pid := 0
	spec, err := h.stock.ready(o.Task)
	if err == nil {
		spec.Member, spec.Rank = o.Member, o.Rank
		spec.Env = withFlights(merge(merge(h.environ, spec.Env), strings.Split(string(o.Env), "\x00")))
		if spec.Dir == h.stock.work {
			h.files.starting(h.ctx, o.Member)
		}
		pid, err = h.agent.Start(spec)
	}
	if err != nil {
		h.tell(job.NotStarted{Member: o.Member, Err: fmt.Errorf("on %s: %w", h.host, err)})
		return
	}
	h.tell(job.Started{Member: o.Member, PID: pid})
}

// lines tells what a rank has written.
func (h *hostAgent) lines(stderr bool, rank int, raw, prefixed []byte) {
	_ = h.news(control.AgentNews{Output: &control.AgentOutput{Rank: rank, Error: stderr, Raw: raw, Shown: prefixed}}) // obey notices what is wrong
}

// tell tells what has become of a candidate.
func (h *hostAgent) tell(e job.Event) {
	switch e := e.(type) {
	case job.Exited:
		h.files.exited(h.ctx, e.Member)
	case job.NotStarted:
		h.files.exited(h.ctx, e.Member)
	}
	if n := job.NewsOf(e); n != nil {
		_ = h.news(*n) // obey notices what is wrong
	}
}

func (h *hostAgent) news(n control.AgentNews) error { return h.newsWithin(h.ctx, n) }

func (h *hostAgent) newsWithin(ctx context.Context, n control.AgentNews) error {
	n.Host = h.name
	return h.client.News(ctx, n)
}
