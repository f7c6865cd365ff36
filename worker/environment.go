package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/collective/transport/tcp"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/hostgpu"
	"github.com/gorun-ml/gorun/worker/internal/rankgpu"
	"github.com/gorun-ml/gorun/worker/internal/standalone"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// fromEnvironment connects to the job that this process was started for. If no launcher or platform names a job, it
// calls otherwise. embedded means that the program is written in another language.
func fromEnvironment(ctx context.Context, embedded bool, otherwise func(context.Context) (*process, error)) (*process, error) {
	outer := ctx
	ctx, cancel := awake.WithTimeoutCause(ctx, joinTimeout, fmt.Errorf("no answer within %v", joinTimeout))
	defer cancel()
	env, launched, err := control.ParseEnv(os.LookupEnv)
	network, bad := networkFromEnvironment(os.LookupEnv)
	guards, unclear := control.ParseGuards(os.LookupEnv)
	profile, odd := switched(os.LookupEnv, "GORUN_PROFILE")
	scale, strange := switched(os.LookupEnv, "GORUN_SCALE_BATCH")
	device, unknown := control.DeviceFrom(os.LookupEnv)
	threads, excessive := threadsFromEnvironment(os.LookupEnv)
	if err = cmp.Or(err, bad, unclear, odd, strange, unknown, excessive); err != nil {
		return nil, BadInput(err)
	}
	var p *process
	_, ranked := os.LookupEnv("RANK")
	switch dir := os.Getenv(sizing.Variable); {
	case dir != "":
		p, err = alone()
		p.planning = &planning{dir: dir, exit: exitPlanning}
	case launched:
		p, err = fromLauncher(ctx, env, embedded)
	case ranked:
		p, err = fromBare(ctx)
	default:
		p, err = fromPlatform(outer, otherwise)
	}
	if err != nil {
		return nil, err
	}
	p.network, p.guards, p.profile, p.scale, p.device, p.lookup = network, guards, profile, scale, device, os.LookupEnv
	p.algorithm = network.Algorithm
	if p.planning == nil { // gorun plan times operators on one thread
		p.threads = threads
		p.useCores(max(p.counts.here, 1))
	}
	p.assignment = rankgpu.Assignment{
		Driver: os.Getenv("GORUN_CUDA_DRIVER"), Host: p.self.Host, Say: p.say,
		Faults: hostgpu.FaultLog(filepath.Join(os.TempDir(), fmt.Sprint("gorun-gpu-faults-", os.Getuid()))),
	}
	if os.Getenv(control.StepsOnlyVariable) == "true" { // the program only reports steps, and manages its own state
		p.self.Gang, p.saves, p.emergency.possible = true, control.Checkpointing{}, false
		p.guards.OnNaN, p.scale = control.OnNaNStop, false
	}
	p.self.KeepRanks = os.Getenv(control.KeepRanksVariable) == "true"
	if err := p.checkGuards(); err != nil {
		return nil, errors.Join(err, p.fabric.Close(), p.job.Close())
	}
	if dir, err := os.UserCacheDir(); err == nil { // without one, nothing is cached
		p.cache = filepath.Join(dir, "gorun")
	}
	return p.start(), nil
}

// exitPlanning exits a process that the command "gorun plan" started to describe the model instead of training it.
// If err is not nil, exitPlanning prints it and exits with a failure status.
func exitPlanning(err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		os.Exit(control.StatusUsage)
	}
	os.Exit(0)
}

// threadsFromEnvironment returns the limits on this rank's compute threads.
func threadsFromEnvironment(lookup func(string) (string, bool)) (threadLimits, error) {
	asked, err := control.ThreadsFrom(lookup)
	limits := threadLimits{asked: asked, cores: computeCores(), grant: control.CoreGrantFrom(lookup)}
	text, _ := lookup("GOMAXPROCS")
	if procs, _ := strconv.Atoi(text); procs > 0 { // the runtime also ignores other values
		limits.procs = procs
	}
	if err == nil && limits.procs > 0 && asked > limits.procs {
		err = fmt.Errorf("--threads %d (or %s) is more than GOMAXPROCS=%s allows: raise or unset GOMAXPROCS", asked, control.ThreadsVariable, text)
	}
	return limits, err
}

// switched parses a boolean environment variable.
func switched(lookup func(string) (string, bool), name string) (bool, error) {
	text, _ := lookup(name)
	if text == "" {
		return false, nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("%s=%s: want true or false", name, text)
	}
	return on, nil
}

// fromLauncher joins a job that gorun started. The ranks on a host share its CPUs.
func fromLauncher(ctx context.Context, env control.Env, embedded bool) (*process, error) {
	secret, err := control.InheritedSecret(env.SecretFD, env.SecretPipe)
	if err != nil {
		return nil, err
	}
	cores := usableCPUs()
	_, set := os.LookupEnv("GOMAXPROCS")
	client, err := control.Dial(ctx, env, secret)
	if err != nil {
		return nil, err
	}
	var outage time.Duration // Go programs reconnect after an outage, which is quicker than TCP's retransmission
	if embedded {            // others would fail, or return to their last snapshot
		outage = env.HostTimeout
	}
	fabric, err := listen(env.Bind, env.Job, secret, cores, outage)
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return &process{
		name: env.Job, mark: markOf(secret), job: client, fabric: fabric, saves: env.Checkpoint,
		emergency: emergency{possible: env.Emergency, fallback: env.Fallback},
		stall:     env.Stall, patience: env.Patience + env.HostTimeout, grace: env.Grace, flight: env.Flight,
		elastic: true, quiet: true, cores: cores, share: !set,
		counts:     rankCounts{env.WorldSize, env.LocalWorldSize},
		histograms: steptime.HistogramPace{Every: env.Histograms},
		self:       rendezvous.Member{ID: env.Member, Host: env.Host, Addr: fabric.Addr(), Slot: env.Slot, PID: os.Getpid()},
	}, nil
}

// fromBare joins ranks that another tool started, using only RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT.
func fromBare(ctx context.Context) (*process, error) {
	number := func(name string) (int, error) {
		n, err := strconv.Atoi(os.Getenv(name))
		if err != nil {
			return 0, BadInput(fmt.Errorf("%s=%q is not a number: RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT must be set together", name, os.Getenv(name)))
		}
		return n, nil
	}
	rank, e1 := number("RANK")
	size, e2 := number("WORLD_SIZE")
	port, e3 := number("MASTER_PORT")
	if err := errors.Join(e1, e2, e3); err != nil {
		return nil, err
	}
	bare, err := control.DialBare(ctx, rank, size, os.Getenv("MASTER_ADDR"), port)
	if err != nil {
		return nil, err
	}
	return bareRank(bare, rank)
}

// fromPlatform joins the other nodes that a platform started, with one rank per node. If there are none, it calls
// otherwise.
func fromPlatform(ctx context.Context, otherwise func(context.Context) (*process, error)) (*process, error) {
	host, _ := os.Hostname() // platforms that need it report the error
	nodes, err := platform.Find(platform.Here{Environ: os.Environ(), Read: os.ReadFile, Names: address.Names(host)})
	switch {
	case err != nil:
		return nil, BadInput(err)
	case nodes.Count == 0:
		if others, found := platform.Promised(os.Environ(), os.ReadFile); found {
			return nil, BadInput(fmt.Errorf("%v: set RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT for each, or train alone with gorun -H localhost:N", others))
		}
		return otherwise(ctx)
	case nodes.Count == 1:
		return alone()
	}
	key, err := platform.ReadKey(nodes.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", control.ErrAuth, err)
	}
	program := filepath.Base(os.Args[0])
	if nodes.Index == 0 && nodes.KeyFile == "" {
		fmt.Fprintf(os.Stderr, "%s: %s\n", program, nodes.Trusted())
	}
	ctx, cancel := awake.WithTimeoutCause(ctx, platform.ArriveWithin, fmt.Errorf("no answer within %v", platform.ArriveWithin))
	defer cancel()
	bare, err := control.DialNodes(ctx, control.Node{Job: nodes.Name(), Index: nodes.Index, Count: nodes.Count, First: nodes.First, Port: nodes.Port, Key: key})
	if err != nil {
		return nil, err
	}
	return bareRank(bare, nodes.Index)
}

// fromStep joins the other tasks of a Slurm step that run the same command. Outside a step it trains alone.
func fromStep(ctx context.Context) (*process, error) {
	step, err := platform.FindStep(platform.Here{Environ: os.Environ(), Read: os.ReadFile})
	switch {
	case err != nil:
		return nil, BadInput(err)
	case step.Tasks == 0:
		return alone()
	}
	bare, rank, err := standalone.JoinStep(ctx, step, os.Args, os.Stderr)
	switch {
	case err != nil:
		return nil, err
	case bare == nil:
		return alone()
	}
	p, err := bareRank(bare, rank)
	if err == nil && rank == 0 {
		p.job = standalone.Printing{Bare: bare, Out: os.Stdout}
	}
	return p, err
}

// bareRank returns the process state for a rank that runs without the launcher. The first argument is the
// rendezvous through which the rank has found the other ranks.
func bareRank(bare *control.Bare, rank int) (*process, error) {
	cores := usableCPUs()
	fabric, err := listen(bare.Bind(), bare.Job(), bare.Secret(), cores, control.DefaultHostTimeout)
	if err != nil {
		return nil, errors.Join(err, bare.Close())
	}
	machine, _ := os.Hostname() // on error, the address is used
	_, set := os.LookupEnv("GOMAXPROCS")
	return &process{
		name: bare.Job(), mark: markOf(bare.Secret()), job: bare, fabric: fabric, cores: cores, share: !set,
		self: rendezvous.Member{ID: "rank-" + strconv.Itoa(rank), Host: transport.HostName(machine, bare.Bind()), Addr: fabric.Addr(), Slot: rank, PID: os.Getpid()},
	}, nil
}

// markOf derives a unique job ID from the secret, without revealing the secret.
func markOf(secret [control.SecretBytes]byte) string {
	sum := sha256.Sum256(append([]byte("gorun run "), secret[:]...))
	return hex.EncodeToString(sum[:])[:12]
}

// listen opens the data plane. Its connections outlive an outage of the given length; 0 selects the transport's default.
func listen(bind, job string, secret [control.SecretBytes]byte, cores int, outage time.Duration) (*tcp.Fabric, error) {
	return tcp.Listen(tcp.Config{
		Listen: net.JoinHostPort(bind, "0"), Job: job, Secret: secret, Version: wireVersion, CRC32C: kernels.CRC32C, Cores: cores,
		Silence: control.ConnectionTimeout(outage),
	})
}

// alone returns the process state for a single-rank job without a launcher.
func alone() (*process, error) {
	name := rand.Text()[:8]
	return &process{
		name: name, mark: strings.ToLower(name), fabric: inproc.NewNetwork().Fabric(name),
		job:  standalone.NewSolo(1, func(line string) { fmt.Println(line) }),
		self: rendezvous.Member{ID: name, Host: "localhost", Addr: name, PID: os.Getpid()},
	}, nil
}
