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

// SavePatience is how long a job that is ending waits for a checkpoint that makes no progress.
const SavePatience = 10 * time.Minute

// Env is what a worker is told in its environment. The secret is not part of it: it comes
// through the inherited descriptor SecretFD.
type Env struct {
	Job        string // job's ID
	Broker     string // host:port of the control plane
	Member     string // this process's member ID
	Host       string // this host's name
	Slot       int
	Bind       string // address that the data plane listens on
	SecretFD   int
	SecretPipe string        // see SecretPipeVariable; the agent that makes the pipe sets it
	Stall      time.Duration // without a sign of life, until a rank is taken for hung; 0: never
	Patience   time.Duration // for which the job may wait for others to start, or for hosts to come
	Grace      time.Duration // in which ranks have to end that are asked to
	Checkpoint Checkpointing
	Emergency  bool   // the launcher forms emergency generations, which older launchers do not
	Fallback   string // folder for a checkpoint that ranks wait for and can't write to its own; "" for none
	Guards     Guards
	Flight     string // folder for the last operations of ranks whose generation fails; "" for none
	Histograms int    // steps between two histograms of the parameters; 0 for none

	// For programs that don't know gorun.
	Rank, LocalRank, WorldSize, LocalWorldSize int
	CrossRank, CrossSize                       int // number of this host, and hosts; 0 stands for 1
	MasterAddr                                 string
	MasterPort                                 int
}

// Checkpointing is where and how often to save.
type Checkpointing struct {
	Dir      string        // a folder, or s3://bucket/prefix; "" for none
	Every    int           // steps between two; 0 for not by steps
	Interval time.Duration // time between two; 0 for not by time
	Keep     int           // how many to retain
	KeepFor  time.Duration // how long to retain each
	Resume   bool
	Run      string // to resume: its own name or that of a job of it; "" for the latest
	Owner    int    // user ID that must have access to what ranks write; 0 if that needs no action
	// Arguments are the program's, from EncodeArguments; "" if they are not to be compared.
	Arguments string
}

// Environ renders e as NAME=VALUE pairs, with the twins that torch.distributed and Horovod
// programs look for.
func (e Env) Environ() []string {
	n := strconv.Itoa
	env := []string{
		"GORUN_JOB=" + e.Job, "GORUN_BROKER=" + e.Broker, "GORUN_MEMBER=" + e.Member,
		"GORUN_HOST=" + e.Host, "GORUN_SLOT=" + n(e.Slot), "GORUN_BIND=" + e.Bind,
		"GORUN_SECRET_FD=" + n(e.SecretFD), "GORUN_STALL=" + e.Stall.String(), "GORUN_PATIENCE=" + e.Patience.String(), "GORUN_GRACE=" + e.Grace.String(),
		"GORUN_CHECKPOINT_DIR=" + e.Checkpoint.Dir, "GORUN_CHECKPOINT_EVERY=" + n(e.Checkpoint.Every), "GORUN_CHECKPOINT_INTERVAL=" + e.Checkpoint.Interval.String(),
		"GORUN_CHECKPOINT_KEEP=" + n(e.Checkpoint.Keep), "GORUN_CHECKPOINT_KEEP_FOR=" + e.Checkpoint.KeepFor.String(), "GORUN_RESUME=" + strconv.FormatBool(e.Checkpoint.Resume), "GORUN_RESUME_RUN=" + e.Checkpoint.Run,
		"GORUN_CHECKPOINT_ARGUMENTS=" + e.Checkpoint.Arguments,
		"GORUN_FLIGHT=" + e.Flight, "GORUN_HISTOGRAMS=" + n(e.Histograms), "GORUN_EMERGENCY=" + strconv.FormatBool(e.Emergency), "GORUN_FALLBACK=" + e.Fallback,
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

// ParseEnv reads what Environ wrote. ok is false where gorun did not start this process.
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
	e.Flight, e.Fallback, e.Emergency = text("GORUN_FLIGHT"), text("GORUN_FALLBACK"), text("GORUN_EMERGENCY") == "true"
	if text("GORUN_HISTOGRAMS") != "" { // an older gorun doesn't set it
		e.Histograms = number("GORUN_HISTOGRAMS")
	}
	e.Slot, e.SecretFD = number("GORUN_SLOT"), number("GORUN_SECRET_FD")
	e.SecretPipe = text(SecretPipeVariable)
	e.Stall, e.Patience, e.Grace = duration("GORUN_STALL"), duration("GORUN_PATIENCE"), duration("GORUN_GRACE")
	e.Checkpoint = Checkpointing{
		Dir: text("GORUN_CHECKPOINT_DIR"), Every: number("GORUN_CHECKPOINT_EVERY"), Interval: duration("GORUN_CHECKPOINT_INTERVAL"),
		Keep: number("GORUN_CHECKPOINT_KEEP"), KeepFor: duration("GORUN_CHECKPOINT_KEEP_FOR"), Resume: strings.EqualFold(text("GORUN_RESUME"), "true"), Run: text("GORUN_RESUME_RUN"),
		Arguments: text("GORUN_CHECKPOINT_ARGUMENTS"),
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
