package launcher

import (
	"cmp"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/topology"
)

// Options configures a job. Most fields correspond to flags of the gorun command.
type Options struct {
	Program string   // a .go file, a package or an executable
	Args    []string // passed to the program unchanged
	Module  bool     // Program is a Python module

	MasterPort int    // MASTER_PORT; 0 picks a free port
	Role       string // ROLE_NAME; "" for torchrun's default
	RunID      string // TORCHELASTIC_RUN_ID; "" for the job's ID

	NP             int // number of ranks; 0 means one per core
	Oversubscribe  bool
	Spares         int           // extra processes that stand by to replace a failed rank
	On             []string      // labels that cluster hosts must have, as NAME=VALUE
	MinNP          int           // minimum number of ranks of an elastic job; 0 means NP
	MaxNP          int           // maximum number of ranks of an elastic job; 0 means NP
	ElasticTimeout time.Duration // how long to wait with fewer than MinNP ranks
	Restarts       int           // restarts allowed before the job fails
	RestartsSet    bool          // Restarts was set explicitly, so it also applies to gangs
	Gang           bool          // the ranks don't use the worker API, and restart together
	Output         string        // directory for per-rank log files
	Verdict        string        // file for the JSON record of how the job ended
	Failure        string        // file from which a platform reads the cause of a failure
	Spot           bool          // hosts poll their cloud for preemption notices
	Metrics        string        // file for per-step metrics
	Flight         string        // directory for the ranks' flight records; "" means under State
	Views          Views         // dashboards and notifications
	Checkpoint     control.Checkpointing
	EverySet       bool // Checkpoint.Every or Interval was set explicitly; if both are 0, the job saves only at its end
	Guards         control.Guards
	StartTimeout   time.Duration
	Stall          time.Duration // heartbeat timeout after which a rank is replaced; 0 disables it
	HostTimeout    time.Duration // how long to wait for a silent host; 0 selects the default, a minute
	StallSet       bool          // Stall was set explicitly, so it also applies to paused hosts
	EvictSlow      float64       // slowdown factor at which a straggler is replaced; 0 disables it
	Grace          time.Duration
	Deadline       time.Duration // time from a platform's SIGTERM until ranks are killed, even while saving; 0 for none
	Bind           string
	BindSet        bool         // Bind was set explicitly
	NICs           []string     // interfaces or subnets to use on every host; if empty, routing decides
	Hosts          []hosts.Host // hosts and their slots; if empty, only this host is used
	Granted        []hosts.Host `json:"-"` // a scheduler's hosts, with the job's cores as Slots; other hosts are used whole
	HostsFrom      string       // where Hosts came from, if not from the user
	Spread         bool         // spread ranks over all hosts instead of packing them
	Reach          Reach        `json:"-"` // how agents on other hosts are started
	Files          []string     // files to copy to the ranks' working directory on other hosts
	Forward        []string     // environment variables for ranks on other hosts, as NAME or NAME=VALUE
	Version        string       // gorun's version, which must match on all hosts
	Host           string       // this host's name in Hosts; "" means the hostname
	JobID          string       // a scheduler's job ID, used as a prefix of the job's name
	Transport      string       // transport between ranks on one host, one of Transports; "" means auto
	Algorithm      string       // all-reduce algorithm, one of Algorithms; "" means auto
	Backend        string       // torch.distributed backend of a Python script, one of Backends; "" if not given
	Encrypt        bool         // encrypt TCP traffic between ranks
	Deterministic  bool         // don't base any choice on measured communication costs
	Device         string       // compute device, one of control.Devices; "" means cpu, or cuda with RequireGPU
	RequireGPU     bool         `json:",omitempty"` // a rank that would train on the CPU fails the job
	Threads        int          // per rank; 0 means a host's cores divided by its ranks
	Profile        bool         // ranks time their operators
	ScaleBatch     bool         // the program's batch size and learning rate are those of a single rank
	Detach         bool         // run the job in the background, on the cluster's agents
	User           string       // the job's owner, as shown on a shared cluster
	Own            bool         // the program is built into gorun: it uses the worker API, and its output has no rank prefix
	MemoryAdvice   string       `json:",omitempty"` // if set, a rank that runs out of memory ends the job with this advice
	// With Own: the job is a gorun learn command, which is recorded in the run history and prints its result on
	// standard output.
	Learns    bool
	Quiet     bool
	LogFormat string // format of gorun's and the ranks' output, text or json; "" means text
	LogLevel  string // minimum level of gorun's own log: trace, debug, info, warn or error; "" means info

	Command        []string // the command line as typed, for messages and gorun ps; Run masks its secrets
	ProgramAt      int      // index of Program in Command
	Environ        []string `json:"-"` // environment that ranks inherit
	Runtime        string   // directory that gorun ps reads
	State          string   // directory that gorun explain reads; "" for none
	Stdout, Stderr *os.File `json:"-"`
	Stdin          *os.File `json:"-"` // for rank 0, if it runs on this host; nil for none

	// AddVersion copies one version of the model bundle at path from into the bundle at path dir, and returns its
	// new version number. It is used for bundles that ranks saved on another host. If it is nil, such a bundle is
	// kept in a separate directory.
	AddVersion func(dir, from string, version int) (int, error) `json:"-"`

	// Warnings says which of SIGUSR1 and SIGUSR2 the scheduler sends before it kills the job. If the job has a
	// checkpoint directory, they stop it as SIGTERM does, instead of being forwarded to the ranks.
	Warnings []syscall.Signal `json:"-"`

	slurm     *slurmJob  // nil outside Slurm
	timeLimit limitQuery // nil outside a batch job
}

// Default values for Options.
const (
	DefaultRestarts       = 3
	DefaultElasticTimeout = 2 * time.Minute
	DefaultStartTimeout   = steer.StartTimeout
	DefaultGrace          = 5 * time.Second
	DefaultStall          = 5 * time.Second
	DefaultBind           = "127.0.0.1"
	DefaultKeep           = 3
	DefaultInterval       = 10 * time.Minute // time between checkpoints
)

// minStall is the shortest heartbeat timeout that is safe on any machine.
const minStall = 500 * time.Millisecond

// Transports returns the valid values of Options.Transport.
func Transports() []string { return []string{"auto", "shm", "tcp"} }

// Algorithms returns the valid values of Options.Algorithm.
func Algorithms() []string {
	names := []string{control.AlgorithmAuto, "shared"}
	for _, a := range topology.AlgorithmsFor(topology.AllReduce) {
		names = append(names, a.Name)
	}
	return names
}

// CheckAlgorithm returns an error if name is neither empty nor one of Algorithms.
func CheckAlgorithm(name string) error {
	if name != "" && !slices.Contains(Algorithms(), name) {
		return refuse("--algorithm %s: want one of %s", name, strings.Join(Algorithms(), ", "))
	}
	return nil
}

// ParseRanks parses the value of -np.
func ParseRanks(s string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(s))
	switch {
	case err != nil:
		return 0, refuse("-np %s: want a whole number of ranks, at least 1", s)
	case n < 1:
		return 0, refuse("-np %d: want at least 1 rank", n)
	}
	return n, nil
}

// checkpointing returns the checkpoint settings that are passed to ranks: o.Checkpoint, with the default interval
// filled in if the user set none.
func (o *Options) checkpointing() control.Checkpointing {
	c := o.Checkpoint
	if c.Dir != "" && !o.EverySet && c.Every == 0 && c.Interval == 0 {
		c.Interval = DefaultInterval
	}
	return c
}

// elastic reports whether the number of ranks adapts to the available slots.
func (o *Options) elastic() bool { return o.MinNP > 0 || o.MaxNP > 0 }

// isRun matches job names and run IDs.
var isRun = regexp.MustCompile(`^([0-9a-f]{4}|[0-9a-f]{12})$`)

func isProgram(name string) bool {
	_, missing := os.Stat(name)
	_, unknown := exec.LookPath(name)
	return missing == nil || unknown == nil
}

// style returns the log format and level.
func (o *Options) style() logs.Style { return logs.Style{Format: o.LogFormat, Level: o.LogLevel} }

// CheckFlags validates the options of a job that another machine will launch.
func (o Options) CheckFlags() error {
	o.Hosts = make([]hosts.Host, 1) // skip the check against this machine's limits
	return o.check()
}

// check validates the options before anything is started.
func (o *Options) check() error {
	if err := o.style().Check(); err != nil {
		return refuse("%v", err)
	}
	switch {
	case o.Program == "":
		return refuse("no program given: gorun [flags] PROGRAM [ARGS...], for example gorun -np 4 train.go; see gorun --help")
	case o.NP < 1 && len(o.Hosts) == 0:
		return refuse("-np %d: want at least 1 rank", o.NP)
	case o.MasterPort < 0 || o.MasterPort > 65535:
		return refuse("--master-port %d: want a port up to 65535, or 0 for a free one", o.MasterPort)
	case o.Spares < 0:
		return refuse("--spares %d: want 0 or more", o.Spares)
	case o.Spares > 0 && o.Gang && !o.warm():
		return refuse("--spares and --gang: choose one: only a rank that calls worker.Run can replace another rank")
	case o.MinNP < 0 || o.MaxNP < 0:
		return refuse("--min-np %d, --max-np %d: want at least 1 rank", o.MinNP, o.MaxNP)
	case o.NP > 0 && o.MinNP > o.NP:
		return refuse("--min-np %d: is more than -np %d", o.MinNP, o.NP)
	case o.MaxNP > 0 && o.MaxNP < max(o.NP, o.MinNP):
		return refuse("--max-np %d: is less than -np or --min-np, %d", o.MaxNP, max(o.NP, o.MinNP))
	case (o.MinNP > 0 || o.MaxNP > 0) && o.Gang:
		return refuse("--min-np or --max-np, and --gang: choose one: only a job that calls worker.Run can be resized while it trains")
	case o.HostTimeout < 0 || o.HostTimeout > maxHostTimeout:
		return refuse("--host-timeout %v: want a duration such as 1m, of at most %v", o.HostTimeout, maxHostTimeout)
	case o.ElasticTimeout < 0:
		return refuse("--elastic-timeout %v: want a duration such as 2m, or 0 not to wait", o.ElasticTimeout)
	case o.Restarts < 0:
		return refuse("--restarts %d: want 0 or more", o.Restarts)
	case o.StartTimeout <= 0:
		return refuse("--start-timeout %v: want a duration above 0, such as 2m", o.StartTimeout)
	case o.Stall < 0 || o.Stall > 0 && o.Stall < minStall:
		return refuse("--stall %v: want at least %v, or 0 for never", o.Stall, minStall)
	case o.EvictSlow != 0 && !(o.EvictSlow >= job.LeastEvict && o.EvictSlow <= job.MostEvict):
		return refuse("--evict-slow %v: want a factor from %v to %v, or 0 for never", o.EvictSlow, job.LeastEvict, job.MostEvict)
	case o.EvictSlow != 0 && o.Gang:
		return refuse("--evict-slow and --gang: choose one: only ranks that call worker.Run report their step times")
	case o.Grace <= 0:
		return refuse("--grace %v: want a duration above 0, such as 5s", o.Grace)
	case o.Checkpoint.Every < 0:
		return refuse("--checkpoint-every %d: want a number of steps, or 0 for only at the end", o.Checkpoint.Every)
	case o.Checkpoint.Keep < 1:
		return refuse("--checkpoint-keep %d: want at least 1", o.Checkpoint.Keep)
	case o.Checkpoint.Dir == "" && o.Checkpoint.Resume:
		return refuse("--resume: needs a checkpoint directory: add --checkpoint DIR")
	case o.Checkpoint.Resume && o.Checkpoint.Run == "" && isRun.MatchString(o.Program) && !isProgram(o.Program):
		return refuse("--resume %s: no such program: to resume a run, write --resume=%s", o.Program, o.Program)
	case o.Checkpoint.KeepFor < 0:
		return refuse("--checkpoint-keep-for %v: want a duration such as 24h", o.Checkpoint.KeepFor)
	case o.Checkpoint.Dir == "" && o.Checkpoint.Every > 0:
		return refuse("--checkpoint-every %d: needs a checkpoint directory: add --checkpoint DIR", o.Checkpoint.Every)
	case o.Checkpoint.Dir == "" && o.Checkpoint.Interval > 0:
		return refuse("--checkpoint-every %v: needs a checkpoint directory: add --checkpoint DIR", o.Checkpoint.Interval)
	case o.Guards.OnNaN != "" && !slices.Contains(control.OnNaNs(), o.Guards.OnNaN):
		return refuse("--on-nan %s: want one of %s", o.Guards.OnNaN, strings.Join(control.OnNaNs(), ", "))
	case o.Guards.OnNaN == control.OnNaNRestore && o.Checkpoint.Dir == "":
		return refuse("--on-nan restore: needs a checkpoint directory: add --checkpoint DIR")
	case o.Gang && o.Guards.OnNaN != "" && o.Guards.OnNaN != control.OnNaNStop:
		return refuse("--on-nan and --gang: choose one: gorun can't check the values of a program that does not call worker.Run")
	case o.Guards.VerifyEvery < 0:
		return refuse("--verify-every %d: want a number of steps, or 0 for never", o.Guards.VerifyEvery)
	case o.Guards.StopAfter < 0:
		return refuse("--stop-after %d: want a number of epochs, or 0 for never", o.Guards.StopAfter)
	case o.Guards.StopAfter > 0 && o.Gang:
		return refuse("--stop-after and --gang: choose one: gorun can't count the epochs of a program that does not call worker.Run")
	case o.Guards.MaxSteps < 0:
		return refuse("--max-steps %d: want a number of steps, or 0 for no limit", o.Guards.MaxSteps)
	case o.Guards.MaxSteps > 0 && o.Gang:
		return refuse("--max-steps and --gang: choose one: gorun can't count the steps of a program that does not call worker.Run")
	case o.Transport != "" && !slices.Contains(Transports(), o.Transport):
		return refuse("--transport %s: want one of %s", o.Transport, strings.Join(Transports(), ", "))
	case o.Backend != "" && !slices.Contains(Backends(), o.Backend):
		return refuse("--backend %s: want one of %s", o.Backend, strings.Join(Backends(), ", "))
	case !isDevice(o.Device):
		return refuse("--device %s: want one of %s", o.Device, strings.Join(control.Devices(), ", "))
	case o.RequireGPU && o.Device == control.DeviceCPU:
		_, err := control.RequireGPU(o.Device)
		return refuse("%v", err)
	case control.CheckThreads(o.Threads) != nil:
		return refuse("--threads %d: %v", o.Threads, control.CheckThreads(o.Threads))
	case o.Detach && o.Output != "":
		return refuse("--output and --detach: choose one: gorun logs shows the output of a detached job")
	case o.Detach && (o.Metrics != "" && !filepath.IsAbs(strings.TrimPrefix(o.Metrics, "file://")) ||
		o.Verdict != "" && !filepath.IsAbs(strings.TrimPrefix(o.Verdict, "file://"))):
		return refuse("--metrics and --verdict of a detached job are written on one of its hosts: " +
			"give absolute paths on a shared file system")
	case o.ScaleBatch && o.Gang:
		return refuse("--scale-batch and --gang: choose one: only ranks that call worker.Run share a batch")
	case o.Encrypt && o.Gang:
		return refuse("--encrypt with --gang: the ranks open their own connections, which gorun can't encrypt: " +
			"remove --encrypt (or GORUN_ENCRYPT)")
	case net.ParseIP(o.Bind) == nil:
		return refuse("--bind %s: want an IP address of this machine, such as 127.0.0.1", o.Bind)
	}
	if err := o.checkHistograms(); err != nil {
		return err
	}
	if err := CheckAlgorithm(o.Algorithm); err != nil {
		return err
	}
	if len(o.NICs) > 0 && o.BindSet {
		return refuse("--bind and --nic: choose one of them")
	}
	if err := machine.CheckNICs(o.NICs); err != nil {
		return err
	}
	o.Checkpoint.Dir, o.Views.TensorBoard = location.Path(o.Checkpoint.Dir), location.Path(o.Views.TensorBoard)
	if err := location.CheckStore(o.Checkpoint.Dir); err != nil {
		return refuse("--checkpoint %v", err)
	}
	if err := o.resolveOutputs(); err != nil {
		return err
	}
	if err := location.CheckFile(o.Flight); err != nil {
		return refuse("--flight %v", err)
	}
	for _, f := range []struct{ flag, path string }{{"--output", o.Output}, {"--checkpoint", o.Checkpoint.Dir}, {"--flight", o.Flight}} {
		if info, err := os.Stat(f.path); f.path != "" && err == nil && !info.IsDir() {
			return refuse("%s %s: is a file, want a directory", f.flag, f.path)
		}
	}
	for _, f := range []struct{ flag, path string }{{"--verdict", o.Verdict}, {"--metrics", o.Metrics}} {
		if info, err := os.Stat(f.path); f.path != "" && err == nil && info.IsDir() {
			if f.path == o.Verdict {
				o.Verdict = "" // don't try to write the verdict there
			}
			return refuse("%s %s: is a directory, want a file", f.flag, f.path)
		}
	}
	if len(o.Hosts) > 0 {
		return nil // the hosts' slots set the limit
	}
	return machine.CheckRanks(o.NP+o.Spares, o.Oversubscribe, machine.Here())
}

// Inherit fills in options that no flag has set from GORUN_* environment variables, such as the transport, the
// device and profiling.
func (o *Options) Inherit(lookup func(string) (string, bool)) error {
	if t, _ := lookup("GORUN_TRANSPORT"); o.Transport == "" && t != "" {
		if !slices.Contains(Transports(), t) {
			return refuse("GORUN_TRANSPORT=%s: want one of %s", t, strings.Join(Transports(), ", "))
		}
		o.Transport = t
	}
	if d, _ := lookup("GORUN_DEVICE"); o.Device == "" && d != "" {
		if !isDevice(d) {
			return refuse("GORUN_DEVICE=%s: want one of %s", d, strings.Join(control.Devices(), ", "))
		}
		o.Device = d
	}
	if o.Threads == 0 {
		var err error
		if o.Threads, err = control.ThreadsFrom(lookup); err != nil {
			return refuse("%v", err)
		}
	}
	a, _ := lookup("GORUN_ALGORITHM")
	if o.Algorithm == "" {
		if CheckAlgorithm(a) != nil {
			return refuse("GORUN_ALGORITHM=%s: want one of %s", a, strings.Join(Algorithms(), ", "))
		}
		o.Algorithm = a
	}
	benchmark, _ := lookup(control.BenchmarkVariable)
	o.Guards.Benchmark = benchmark == "true"
	for _, v := range []struct {
		name string
		on   *bool
	}{
		{"GORUN_DETERMINISTIC", &o.Deterministic},
		{"GORUN_ENCRYPT", &o.Encrypt},
		{"GORUN_PROFILE", &o.Profile},
		{"GORUN_SCALE_BATCH", &o.ScaleBatch},
		{control.RequireGPUVariable, &o.RequireGPU},
	} {
		text, _ := lookup(v.name)
		if text == "" {
			continue
		}
		on, err := strconv.ParseBool(text)
		if err != nil {
			return refuse("%s=%s: want true or false", v.name, text)
		}
		*v.on = *v.on || on
	}
	return nil
}

// device returns the value of --device for the ranks.
func (o *Options) device() string {
	if device, err := control.RequireGPU(o.Device); o.RequireGPU && err == nil {
		return device
	}
	return cmp.Or(o.Device, control.DeviceDefault)
}

func isDevice(text string) bool {
	_, err := control.ParseDevice(text)
	return err == nil
}

// resumeAfter returns the command that resumes a job with verdict v. It returns "" if the job can't be resumed or
// would fail the same way again.
func (o *Options) resumeAfter(v job.Verdict) string {
	o = o.withRanks(v.Resized)
	switch {
	case v.Saved == "" || v.Unfit():
		return ""
	case v.MaxStepsReached:
		return o.without("max-steps").resume(v.Run)
	case v.OK:
		return ""
	case v.Cause.Kind == control.KindPaused:
		return o.without("stop-after").resume(v.Run)
	}
	return o.resume(v.Run)
}

// withRanks returns options whose Command asks for the size that gorun resize gave the job. It returns o if ranks is
// 0, or if the size was given per host, which can't express every total.
func (o *Options) withRanks(ranks int) *Options {
	if ranks == 0 || o.without("nproc-per-node").ProgramAt < o.ProgramAt {
		return o
	}
	n := strconv.Itoa(ranks)
	if !o.elastic() || o.NP > ranks {
		o = o.without("n").without("np").with("-np", n)
	}
	if o.MinNP > ranks {
		o = o.without("min-np").with("--min-np", n)
	}
	if o.elastic() {
		o = o.without("max-np").with("--max-np", n)
	}
	return o
}

// with returns a copy of o whose Command has more of gorun's arguments, after the others.
func (o Options) with(arguments ...string) *Options {
	at := o.ProgramAt
	if at > 0 && o.Command[at-1] == "--" { // arguments after "--" belong to the program
		at--
	}
	o.Command, o.ProgramAt = slices.Concat(o.Command[:at], arguments, o.Command[at:]), o.ProgramAt+len(arguments)
	return &o
}

// without returns a copy of o whose Command omits a flag and its value.
func (o Options) without(flag string) *Options {
	var flags []string
	for i := 0; i < o.ProgramAt; i++ {
		name, _, joined := strings.Cut(strings.ReplaceAll(o.Command[i], "_", "-"), "=")
		if name != "--"+flag && name != "-"+flag {
			flags = append(flags, o.Command[i])
		} else if !joined {
			i++
		}
	}
	o.Command, o.ProgramAt = append(flags, o.Command[o.ProgramAt:]...), len(flags)
	return &o
}

// resume returns the gorun command line that resumes the run with the given ID from its newest checkpoint. If the
// ID is "", the command resumes the latest run.
func (o *Options) resume(run string) string {
	flag := "--resume"
	if run != "" {
		flag += "=" + run
	}
	typed := slices.Clone(o.Command[:o.ProgramAt])
	is := func(word string) bool { return word == "--resume" || strings.HasPrefix(word, "--resume=") }
	switch at := slices.IndexFunc(typed, is); {
	case at >= 0:
		typed[at] = flag
	case len(typed) > 0 && typed[len(typed)-1] == "--": // arguments after "--" belong to the program
		typed = slices.Insert(typed, len(typed)-1, flag)
	case o.Checkpoint.Resume && run == "":
	default:
		typed = append(typed, flag)
	}
	return words.Quote(slices.Concat([]string{"gorun"}, typed, o.Command[o.ProgramAt:]))
}

// longestCommand limits the length of a displayed command line. Arguments can be megabytes long.
const longestCommand = 4 << 10

// maskSecrets masks the secrets in Command, which is the source of every command line that a job shows, stores or
// sends. Ranks get their arguments from Args.
func (o *Options) maskSecrets() { o.Command = view.Masked(o.Command) }

// commandLine returns a job's command line for display.
func commandLine(typed []string) string {
	s := words.Quote(append([]string{"gorun"}, typed...))
	if len(s) > longestCommand {
		s = strings.ToValidUTF8(s[:longestCommand], "") + "…"
	}
	return s
}
