package control

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// SecretBytes is the size of a job's secret.
const SecretBytes = 32

// SavePatience is how long a stopping job waits for a checkpoint that is making no progress.
const SavePatience = 10 * time.Minute

// EmergencyVariable is the environment variable that holds Env.Emergency.
const EmergencyVariable = "GORUN_EMERGENCY"

// Env is the configuration that a worker receives in environment variables. The job's secret is not included. It is
// passed through the inherited file descriptor SecretFD.
type Env struct {
	Job         string // job's ID
	Broker      string // host:port of the control plane
	Member      string // this process's member ID
	Host        string // this host's name
	Slot        int
	Bind        string // address that the data plane listens on
	SecretFD    int
	SecretPipe  string        // see SecretPipeVariable; set by the agent that creates the pipe
	Stall       time.Duration // time without a heartbeat before a rank is considered stalled; 0 for never
	HostTimeout time.Duration // how long to wait for a silent launcher or peer
	Patience    time.Duration // how long the job may wait for ranks to start or hosts to join
	Grace       time.Duration // how long ranks have to exit after being asked to
	Checkpoint  Checkpointing
	Emergency   bool   // the launcher can regroup surviving ranks to save a last checkpoint (older launchers cannot)
	Fallback    string // fallback directory for a blocking checkpoint that cannot be written; "" for none
	Guards      Guards
	Flight      string // directory for flight records of failed generations; "" for none
	Histograms  int    // steps between parameter histograms; 0 for none

	// The remaining fields are for programs that don't use gorun's worker API.
	Rank, LocalRank, WorldSize, LocalWorldSize int
	CrossRank, CrossSize                       int // host index and number of hosts; a CrossSize of 0 means 1
	MasterAddr                                 string
	MasterPort                                 int
}

// Checkpointing configures where and how often checkpoints are saved.
type Checkpointing struct {
	Dir      string        // a directory or s3://bucket/prefix; "" for none
	Every    int           // steps between checkpoints; 0 to disable
	Interval time.Duration // time between checkpoints; 0 to disable
	Keep     int           // number of checkpoints to retain
	KeepFor  time.Duration // how long to retain each checkpoint
	Resume   bool
	Run      string // run to resume, by its name or that of one of its jobs; "" for the latest
	Owner    int    // user ID that needs access to the files that ranks write; 0 if no action is needed
	// Arguments holds the program's arguments, as encoded by EncodeArguments. They are stored in checkpoints, so
	// that a resumed job can report which arguments have changed. If it is "", arguments are not compared.
	Arguments string
	// OnPlatform means that a platform may restart the job with the same command line. Ranks don't receive it.
	OnPlatform bool `json:",omitempty"`
	// Implied means that gorun has set Resume, and not the user. The job then resumes only an unfinished run with the
	// same Arguments and Inputs.
	Implied bool `json:",omitempty"`
	// Inputs identifies the program, its configuration files and its variables, in the encoding of Arguments. The
	// list is empty unless OnPlatform is set.
	Inputs    string `json:",omitempty"`
	ArrayTask string `json:",omitempty"` // index in a scheduler's job array; "" for none
}

// Environ returns e as NAME=VALUE pairs, including the equivalent variables that torch.distributed and Horovod
// programs read.
func (e Env) Environ() []string {
	n := strconv.Itoa
	env := []string{
		"GORUN_JOB=" + e.Job, "GORUN_BROKER=" + e.Broker, "GORUN_MEMBER=" + e.Member,
		"GORUN_HOST=" + e.Host, "GORUN_SLOT=" + n(e.Slot), "GORUN_BIND=" + e.Bind,
		"GORUN_SECRET_FD=" + n(e.SecretFD), "GORUN_STALL=" + e.Stall.String(), "GORUN_PATIENCE=" + e.Patience.String(), "GORUN_GRACE=" + e.Grace.String(),
		"GORUN_CHECKPOINT_DIR=" + e.Checkpoint.Dir, "GORUN_CHECKPOINT_EVERY=" + n(e.Checkpoint.Every), "GORUN_CHECKPOINT_INTERVAL=" + e.Checkpoint.Interval.String(),
		"GORUN_CHECKPOINT_KEEP=" + n(e.Checkpoint.Keep), "GORUN_CHECKPOINT_KEEP_FOR=" + e.Checkpoint.KeepFor.String(),
		"GORUN_RESUME=" + strconv.FormatBool(e.Checkpoint.Resume), "GORUN_RESUME_RUN=" + e.Checkpoint.Run,
		"GORUN_CHECKPOINT_ARGUMENTS=" + e.Checkpoint.Arguments, "GORUN_CHECKPOINT_INPUTS=" + e.Checkpoint.Inputs,
		"GORUN_RESUME_IMPLIED=" + strconv.FormatBool(e.Checkpoint.Implied), "GORUN_ARRAY_TASK=" + e.Checkpoint.ArrayTask,
		"GORUN_FLIGHT=" + e.Flight, "GORUN_HISTOGRAMS=" + n(e.Histograms), EmergencyVariable + "=" + strconv.FormatBool(e.Emergency), "GORUN_FALLBACK=" + e.Fallback,
		"GORUN_HOST_TIMEOUT=" + e.HostTimeout.String(),
		"RANK=" + n(e.Rank), "LOCAL_RANK=" + n(e.LocalRank), "WORLD_SIZE=" + n(e.WorldSize),
		"LOCAL_WORLD_SIZE=" + n(e.LocalWorldSize),
		"MASTER_ADDR=" + e.MasterAddr, "MASTER_PORT=" + n(e.MasterPort),
		"HOROVOD_RANK=" + n(e.Rank), "HOROVOD_SIZE=" + n(e.WorldSize),
		"HOROVOD_LOCAL_RANK=" + n(e.LocalRank), "HOROVOD_LOCAL_SIZE=" + n(e.LocalWorldSize),
		"HOROVOD_CROSS_RANK=" + n(e.CrossRank), "HOROVOD_CROSS_SIZE=" + n(max(e.CrossSize, 1)),
	}
	if e.Checkpoint.Owner != 0 {
		env = append(env, "GORUN_CHECKPOINT_OWNER="+n(e.Checkpoint.Owner))
	}
	return append(env, e.Guards.environ()...)
}

// ParseEnv parses the variables that Environ produces. If gorun did not start this process, ok is false.
func ParseEnv(lookup func(string) (string, bool)) (e Env, ok bool, err error) {
	e.Job, ok = lookup("GORUN_JOB")
	if !ok {
		return Env{}, false, nil
	}
	text := func(name string) string { v, _ := lookup(name); return v }
	number := func(name string) int {
		v := text(name)
		n, bad := strconv.Atoi(v)
		if bad != nil && err == nil {
			err = fmt.Errorf("%s=%q is not a number: start the program with gorun", name, v)
		}
		return n
	}
	duration := func(name string) time.Duration {
		v := text(name)
		d, bad := time.ParseDuration(cmp.Or(v, "0"))
		if bad != nil && err == nil {
			err = fmt.Errorf("%s=%q is not a duration: start the program with gorun", name, v)
		}
		return d
	}
	e.Broker, e.Member, e.Host, e.Bind = text("GORUN_BROKER"), text("GORUN_MEMBER"), text("GORUN_HOST"), text("GORUN_BIND")
	e.Flight, e.Fallback, e.Emergency = text("GORUN_FLIGHT"), text("GORUN_FALLBACK"), text(EmergencyVariable) == "true"
	if text("GORUN_HISTOGRAMS") != "" { // an older gorun doesn't set it
		e.Histograms = number("GORUN_HISTOGRAMS")
	}
	e.Slot, e.SecretFD = number("GORUN_SLOT"), number("GORUN_SECRET_FD")
	e.SecretPipe = text(SecretPipeVariable)
	e.Stall, e.Patience, e.Grace = duration("GORUN_STALL"), duration("GORUN_PATIENCE"), duration("GORUN_GRACE")
	e.HostTimeout = duration("GORUN_HOST_TIMEOUT")
	e.Checkpoint = Checkpointing{
		Dir: text("GORUN_CHECKPOINT_DIR"), Every: number("GORUN_CHECKPOINT_EVERY"), Interval: duration("GORUN_CHECKPOINT_INTERVAL"),
		Keep: number("GORUN_CHECKPOINT_KEEP"), KeepFor: duration("GORUN_CHECKPOINT_KEEP_FOR"),
		Resume: strings.EqualFold(text("GORUN_RESUME"), "true"), Run: text("GORUN_RESUME_RUN"),
		Arguments: text("GORUN_CHECKPOINT_ARGUMENTS"), Inputs: text("GORUN_CHECKPOINT_INPUTS"),
		Implied: text("GORUN_RESUME_IMPLIED") == "true", ArrayTask: text("GORUN_ARRAY_TASK"),
	}
	if text("GORUN_CHECKPOINT_OWNER") != "" {
		e.Checkpoint.Owner = number("GORUN_CHECKPOINT_OWNER")
	}
	guards, bad := ParseGuards(lookup)
	e.Guards = guards
	if err == nil {
		err = bad
	}
	e.Rank, e.LocalRank, e.WorldSize, e.LocalWorldSize = number("RANK"), number("LOCAL_RANK"), number("WORLD_SIZE"), number("LOCAL_WORLD_SIZE")
	e.MasterAddr, e.MasterPort = text("MASTER_ADDR"), number("MASTER_PORT")
	return e, true, err
}
