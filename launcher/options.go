package launcher

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/logs"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/topology"
)

// Options is what one job is asked to do.
type Options struct {
	Program string   // a .go file, a package or an executable
	Args    []string // for the program, untouched
	Module  bool     // Program is a Python module

	MasterPort int    // 0 for a free one
	Role       string // ROLE_NAME; "" for torchrun's default
	RunID      string // TORCHELASTIC_RUN_ID; "" for the job's ID

	NP             int // ranks; 0 for one a core
	Oversubscribe  bool
	Spares         int           // more that wait to take the place of a dead rank
	On             []string      // labels that hosts of a cluster must have, as NAME=VALUE
	MinNP          int           // ranks that the job goes on with; 0 for NP
	MaxNP          int           // ranks that it grows to; 0 for NP
	ElasticTimeout time.Duration // with fewer than MinNP, until it ends
	Restarts       int           // processes started anew, before the job fails
	RestartsSet    bool          // Restarts was asked for: it applies to gangs too
	Gang           bool          // the ranks never join
	Output         string        // folder for one file a rank
	Verdict        string        // file
	Failure        string        // file in which a platform looks for the cause of a failure
	Spot           bool          // hosts ask their cloud whether they are about to go
	Metrics        string        // file
	Flight         string        // folder for what ranks did last before a failure; "" for that of State
	Views          Views         // that show the run
	Checkpoint     control.Checkpointing
	EverySet       bool // Checkpoint.Every or Interval was asked for: if both are 0, the job saves only at its end
	Guards         control.Guards
	StartTimeout   time.Duration
	Stall          time.Duration // without a sign of life, until a rank is replaced; 0: never
	StallSet       bool          // Stall was asked for: a paused host has as long
	EvictSlow      float64       // a rank that works so many times as long as others is replaced; 0: never
	Grace          time.Duration
	Deadline       time.Duration // from a platform's SIGTERM until ranks are killed, even while they save; 0 for none
	Bind           string
	BindSet        bool         // Bind was asked for
	NICs           []string     // interfaces or subnets to use on every host; none for the way to the others
	Hosts          []hosts.Host // with the ranks that each takes; none for this host alone
	HostsFrom      string       // what has named Hosts, where the user hasn't
	Spread         bool         // ranks over all hosts, where a few would hold them
	Reach          Reach        `json:"-"` // how agents on other hosts are started
	Files          []string     // that ranks on other hosts find in their folder
	Forward        []string     // variables that ranks on other hosts get too, NAME or NAME=VALUE
	Version        string       // of gorun, which all hosts must have in common
	Host           string       // how Hosts calls this one; "" for what it calls itself
	JobID          string       // a scheduler's, to be part of the job's name
	Transport      string       // how ranks of a host communicate, one of Transports; "" for auto
	Algorithm      string       // the all-reduce, one of Algorithms; "" for auto
	Encrypt        bool         // what ranks send over TCP
	Deterministic  bool         // nothing follows from what communication was measured to cost
	Device         string       // what ranks compute on, one of control.Devices; "" for auto
	Profile        bool         // ranks take the time of their operators
	ScaleBatch     bool         // the program's batch is one for each rank, and its learning rate that of one
	Detach         bool         // the job is left to agents of its hosts
	User           string       // whose job it is, for those who share a cluster
	Own            bool         // the program is gorun's own: it joins, and what it writes is shown as it is
	MemoryAdvice   string       `json:",omitempty"` // if set, a rank that runs out of memory ends the job with this advice
	Learns         bool         // with Own: the job is a run all the same, and its standard output is its result
	Quiet          bool
	LogFormat      string // of what gorun and ranks write: text or json; "" for text
	LogLevel       string // the least important of gorun's own lines: trace, debug, info, warn or error; "" for info

	Command        []string // as typed, for messages and gorun ps
	ProgramAt      int      // where Program is in Command
	Environ        []string `json:"-"` // that ranks inherit
	Runtime        string   // folder that gorun ps looks into
	State          string   // folder that gorun explain looks into; "" for none
	Stdout, Stderr *os.File `json:"-"`
	Stdin          *os.File `json:"-"` // for rank 0, if it runs on this host; nil for none

	// AddVersion copies a version of the bundle from into the bundle dir, and returns its number there. It is
	// used for a bundle that ranks saved on another host. If it is nil, that bundle is kept in a folder of its own.
	AddVersion func(dir, from string, version int) (int, error) `json:"-"`

	slurm *slurmJob // nil outside Slurm
}

// The defaults of options.
const (
	DefaultRestarts       = 3
	DefaultElasticTimeout = 2 * time.Minute
	DefaultStartTimeout   = steer.StartTimeout
	DefaultGrace          = 5 * time.Second
	DefaultStall          = 5 * time.Second
	DefaultBind           = "127.0.0.1"
	DefaultKeep           = 3
	DefaultInterval       = 10 * time.Minute // between two checkpoints
)

// leastStall is what a rank may be silent for without being taken for hung, on any machine.
const leastStall = 500 * time.Millisecond

// Transports are the values of Options.Transport.
func Transports() []string { return []string{"auto", "shm", "tcp"} }

// Algorithms returns the values of Options.Algorithm.
func Algorithms() []string {
	names := []string{control.AlgorithmAuto, "shared"}
	for _, a := range topology.AlgorithmsFor(topology.AllReduce) {
		names = append(names, a.Name)
	}
	return names
}

// CheckAlgorithm refuses a value of --algorithm that is not one of Algorithms.
func CheckAlgorithm(name string) error {
	if name != "" && !slices.Contains(Algorithms(), name) {
		return refuse("--algorithm %s: want one of %s", name, strings.Join(Algorithms(), ", "))
	}
	return nil
}

// ParseRanks reads the value of -np.
func ParseRanks(s string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(s))
	switch {
	case err != nil:
		return 0, refuse("-np %s: want a whole number of ranks, from 1", s)
	case n < 1:
		return 0, refuse("-np %d: want at least 1 rank", n)
	}
	return n, nil
}

// checkpointing returns Checkpoint with its defaults, as ranks are told it.
func (o *Options) checkpointing() control.Checkpointing {
	c := o.Checkpoint
	if c.Dir != "" && !o.EverySet && c.Every == 0 && c.Interval == 0 {
		c.Interval = DefaultInterval
	}
	return c
}

// elastic says whether the number of ranks may follow from the slots that there are.
func (o *Options) elastic() bool { return o.MinNP > 0 || o.MaxNP > 0 }

// isRun finds what gorun calls runs and jobs.
var isRun = regexp.MustCompile(`^([0-9a-f]{4}|[0-9a-f]{12})$`)

func isProgram(name string) bool {
	_, missing := os.Stat(name)
	_, unknown := exec.LookPath(name)
	return missing == nil || unknown == nil
}

// style is how gorun's lines look.
func (o *Options) style() logs.Style { return logs.Style{Format: o.LogFormat, Level: o.LogLevel} }

// check refuses options that make no sense, before anything is started.
func (o *Options) check() error {
	if err := o.style().Check(); err != nil {
		return refuse("%v", err)
	}
	switch {
	case o.Program == "":
		return refuse("no program given: gorun [flags] PROGRAM [ARGS...], for example gorun -np 4 train.go; gorun --help says more")
	case o.NP < 1 && len(o.Hosts) == 0:
		return refuse("-np %d: want at least 1 rank", o.NP)
	case o.MasterPort < 0 || o.MasterPort > 65535:
		return refuse("--master-port %d: want a port up to 65535, or 0 for a free one", o.MasterPort)
	case o.Spares < 0:
		return refuse("--spares %d: want 0 or more", o.Spares)
	case o.Spares > 0 && o.Gang:
		return refuse("--spares and --gang: choose one: only a rank that calls worker.Run can take another's place")
	case o.MinNP < 0 || o.MaxNP < 0:
		return refuse("--min-np %d, --max-np %d: want at least 1 rank", o.MinNP, o.MaxNP)
	case o.NP > 0 && o.MinNP > o.NP:
		return refuse("--min-np %d: is more than -np %d", o.MinNP, o.NP)
	case o.MaxNP > 0 && o.MaxNP < max(o.NP, o.MinNP):
		return refuse("--max-np %d: is less than -np or --min-np, %d", o.MaxNP, max(o.NP, o.MinNP))
	case (o.MinNP > 0 || o.MaxNP > 0) && o.Gang:
		return refuse("--min-np or --max-np, and --gang: choose one: only ranks that call worker.Run can be fewer or more while they train")
	case o.ElasticTimeout < 0:
		return refuse("--elastic-timeout %v: want a duration such as 2m, or 0 not to wait", o.ElasticTimeout)
	case o.Restarts < 0:
		return refuse("--restarts %d: want 0 or more", o.Restarts)
	case o.StartTimeout <= 0:
		return refuse("--start-timeout %v: want a duration above 0, such as 2m", o.StartTimeout)
	case o.Stall < 0 || o.Stall > 0 && o.Stall < leastStall:
		return refuse("--stall %v: want %v at least, or 0 for never", o.Stall, leastStall)
	case o.EvictSlow != 0 && !(o.EvictSlow >= job.LeastEvict && o.EvictSlow <= job.MostEvict):
		return refuse("--evict-slow %v: want a factor from %v to %v, or 0 for never", o.EvictSlow, job.LeastEvict, job.MostEvict)
	case o.EvictSlow != 0 && o.Gang:
		return refuse("--evict-slow and --gang: choose one: only ranks that call worker.Run tell how long a step takes them")
	case o.Grace <= 0:
		return refuse("--grace %v: want a duration above 0, such as 5s", o.Grace)
	case o.Checkpoint.Every < 0:
		return refuse("--checkpoint-every %d: want a number of steps, or 0 for only at the end", o.Checkpoint.Every)
	case o.Checkpoint.Keep < 1:
		return refuse("--checkpoint-keep %d: want at least 1", o.Checkpoint.Keep)
	case o.Checkpoint.Dir == "" && o.Checkpoint.Resume:
		return refuse("--resume: from where? name the folder with --checkpoint DIR")
	case o.Checkpoint.Resume && o.Checkpoint.Run == "" && isRun.MatchString(o.Program) && !isProgram(o.Program):
		return refuse("--resume %s: there is no program of that name: a run is named by --resume=%s", o.Program, o.Program)
	case o.Checkpoint.KeepFor < 0:
		return refuse("--checkpoint-keep-for %v: want a duration such as 24h", o.Checkpoint.KeepFor)
	case o.Checkpoint.Dir == "" && o.Checkpoint.Every > 0:
		return refuse("--checkpoint-every %d: where to? name the folder with --checkpoint DIR", o.Checkpoint.Every)
	case o.Checkpoint.Dir == "" && o.Checkpoint.Interval > 0:
		return refuse("--checkpoint-every %v: where to? name the folder with --checkpoint DIR", o.Checkpoint.Interval)
	case o.Guards.OnNaN != "" && !slices.Contains(control.OnNaNs(), o.Guards.OnNaN):
		return refuse("--on-nan %s: want one of %s", o.Guards.OnNaN, strings.Join(control.OnNaNs(), ", "))
	case o.Guards.OnNaN == control.OnNaNRestore && o.Checkpoint.Dir == "":
		return refuse("--on-nan restore: from where? name the folder with --checkpoint DIR")
	case o.Gang && o.Guards.OnNaN != "" && o.Guards.OnNaN != control.OnNaNStop:
		return refuse("--on-nan and --gang: choose one: gorun sees no values of a program that does not call worker.Run")
	case o.Guards.VerifyEvery < 0:
		return refuse("--verify-every %d: want a number of steps, or 0 for never", o.Guards.VerifyEvery)
	case o.Guards.StopAfter < 0:
		return refuse("--stop-after %d: want a number of epochs, or 0 for never", o.Guards.StopAfter)
	case o.Guards.StopAfter > 0 && o.Gang:
		return refuse("--stop-after and --gang: choose one: gorun sees no epochs of a program that does not call worker.Run")
	case o.Guards.MaxSteps < 0:
		return refuse("--max-steps %d: want a number of steps, or 0 for no limit", o.Guards.MaxSteps)
	case o.Guards.MaxSteps > 0 && o.Gang:
		return refuse("--max-steps and --gang: choose one: gorun sees no steps of a program that does not call worker.Run")
	case o.Transport != "" && !slices.Contains(Transports(), o.Transport):
		return refuse("--transport %s: want one of %s", o.Transport, strings.Join(Transports(), ", "))
	case !isDevice(o.Device):
		return refuse("--device %s: want one of %s", o.Device, strings.Join(control.Devices(), ", "))
	case o.Detach && o.Output != "":
		return refuse("--output and --detach: choose one: gorun logs shows what the ranks of a detached job write")
	case o.Detach && (o.Metrics != "" && !filepath.IsAbs(strings.TrimPrefix(o.Metrics, "file://")) || o.Verdict != "" && !filepath.IsAbs(strings.TrimPrefix(o.Verdict, "file://"))):
		return refuse("--metrics and --verdict of a detached job are written on one of its hosts: give absolute paths, on a file system that they share")
	case o.ScaleBatch && o.Gang:
		return refuse("--scale-batch and --gang: choose one: only ranks that call worker.Run share a batch")
	case o.Encrypt && o.Gang:
		return refuse("--encrypt with --gang: such ranks bring connections of their own, which gorun can't encrypt: leave out --encrypt (or GORUN_ENCRYPT)")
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
	if err := o.resolve(); err != nil {
		return err
	}
	if err := location.CheckFile(o.Flight); err != nil {
		return refuse("--flight %v", err)
	}
	for _, f := range []struct{ flag, path string }{{"--output", o.Output}, {"--checkpoint", o.Checkpoint.Dir}, {"--flight", o.Flight}} {
		if info, err := os.Stat(f.path); f.path != "" && err == nil && !info.IsDir() {
			return refuse("%s %s: is a file, want a folder", f.flag, f.path)
		}
	}
	for _, f := range []struct{ flag, path string }{{"--verdict", o.Verdict}, {"--metrics", o.Metrics}} {
		if info, err := os.Stat(f.path); f.path != "" && err == nil && info.IsDir() {
			if f.path == o.Verdict {
				o.Verdict = "" // as above
			}
			return refuse("%s %s: is a folder, want a file", f.flag, f.path)
		}
	}
	if len(o.Hosts) > 0 {
		return nil // they say what they take
	}
	return machine.CheckRanks(o.NP+o.Spares, o.Oversubscribe, machine.Here())
}

// Inherit takes from the environment how ranks communicate, and whether they take the time,
// where no flag says so.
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
	if a, _ := lookup("GORUN_ALGORITHM"); o.Algorithm == "" {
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
	}{{"GORUN_DETERMINISTIC", &o.Deterministic}, {"GORUN_ENCRYPT", &o.Encrypt}, {"GORUN_PROFILE", &o.Profile}, {"GORUN_SCALE_BATCH", &o.ScaleBatch}} {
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

func isDevice(text string) bool {
	_, err := control.ParseDevice(text)
	return err == nil
}

// resumeAfter is the command that resumes a job which has ended so; "" where there is none, or it
// would fail as this one did.
func (o *Options) resumeAfter(v job.Verdict) string {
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

// without returns the options as if a flag that takes a value had not been typed.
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

// resume is the command that goes on from the newest checkpoint of a run, "" for the latest.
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
	case len(typed) > 0 && typed[len(typed)-1] == "--": // after which typed are the program's
		typed = slices.Insert(typed, len(typed)-1, flag)
	case o.Checkpoint.Resume && run == "":
	default:
		typed = append(typed, flag)
	}
	return words.Quote(slices.Concat([]string{"gorun"}, typed, o.Command[o.ProgramAt:]))
}

// longestCommand is how much of a command line is kept to show a job by: arguments may have megabytes.
const longestCommand = 4 << 10

// commandLine is what a job was started with, to show it by. It has no secrets.
func commandLine(typed []string) string {
	s := words.Quote(append([]string{"gorun"}, view.Masked(typed)...))
	if len(s) > longestCommand {
		s = strings.ToValidUTF8(s[:longestCommand], "") + "…"
	}
	return s
}
