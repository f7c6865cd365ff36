// Package control implements the control plane between the launcher and its workers: the NATS subjects and
// messages, and the environment variables that a worker is started with.
//
// A Hub is the launcher's end. Ranks and agents connect with a Client, and CLI commands connect with a Visitor. In
// a job without a launcher, ranks use Bare instead, and rank 0 runs the server.
//
// A generation is a numbered period of the job with a fixed set of ranks. A detached job has coordinator replicas
// on several hosts in place of the launcher process. Each replica has its own Hub, and one of them is the leader.
package control

// A Report is a rank's record of one completed step. Samples and Loss cover all ranks. The timings are those of
// this rank.
type Report struct {
	Member        string  `json:"member"`
	Rank          int     `json:"rank"`
	Generation    uint64  `json:"generation"`
	Size          int     `json:"size"`
	T             float64 `json:"t"` // Unix seconds with microseconds
	Step          int     `json:"step"`
	Steps         int     `json:"steps"` // total steps in the run; 0 if unknown
	Epoch         int     `json:"epoch"` // from 1
	Epochs        int     `json:"epochs"`
	StepOfEpoch   int     `json:"step_of_epoch"`        // from 1
	StepsPerEpoch int     `json:"steps_per_epoch"`      //
	What          string  `json:"what,omitempty"`       // unit of the two fields above if they don't count steps, such as "trees"
	Loss          float64 `json:"loss"`                 // 0 if NaN or infinite, which JSON cannot represent
	NotFinite     bool    `json:"not_finite,omitempty"` // the loss is NaN or infinite
	NoLoss        bool    `json:"no_loss,omitempty"`    // with NotFinite: the program reports no loss
	GradNorm      float64 `json:"grad_norm,omitempty"`  // norm of the averaged gradients, if computed
	Samples       int     `json:"samples"`
	// The following fields account for all time since the previous report.
	ComputeMS   float64 `json:"compute_ms"`        // forward and backward
	CommMS      float64 `json:"comm_ms"`           // gradient communication after all ranks finished their backward pass
	InputMS     float64 `json:"input_ms"`          // reading input data
	WaitMS      float64 `json:"wait_ms"`           // waiting for the slowest rank's backward pass
	OptimizerMS float64 `json:"optimizer_ms"`      // updating parameters
	SaveMS      float64 `json:"save_ms"`           // blocked on a checkpoint
	OtherMS     float64 `json:"other_ms"`          // the program's own code between steps, and everything else
	Skipped     bool    `json:"skipped,omitempty"` // the step was not finite and was not applied
	// Values holds the program's custom metrics.
	Values *Values `json:"values,omitempty"`
	// Histograms holds parameter histograms, which rank 0 sends periodically. Coordinators don't replicate them.
	Histograms *Histograms `json:"-"`
	// LeftOut lists the custom metrics that were omitted because they were NaN or infinite. Only the names matter,
	// and all values are 0.
	LeftOut *Values `json:"left_out,omitempty"`
}

// A Failure describes why a rank is stopping. The rank sends it before exiting.
type Failure struct {
	Member     string `json:"member"`
	Rank       int    `json:"rank"` // -1 if no rank has been assigned yet
	Generation uint64 `json:"generation"`
	Kind       Kind   `json:"kind"`
	Detail     string `json:"detail"` // one line
	Step       int    `json:"step"`
	Status     int    `json:"status"`              // exit status that the rank will use
	Saved      string `json:"saved,omitempty"`     // newest checkpoint, if any
	SavedRun   string `json:"saved_run,omitempty"` // as Saved.Run
	// Final means that the job must end, because a restarted rank would fail the same way.
	Final bool `json:"final,omitempty"`
	// Blame is the rank whose failure is making all ranks exit. If it is nil, the sender is at fault.
	Blame *int `json:"blame,omitempty"`
	// Values holds the program's custom metrics if the job is stopping early, for example because of --stop-after.
	// Only rank 0 sets it.
	Values *Values `json:"values,omitempty"`
	// Setup describes the rank's hardware and communication volume. Every rank of a benchmark job sets it when it
	// stops at --max-steps.
	Setup *Setup `json:"setup,omitempty"`
}

// Kind classifies why a rank or job ended. Tools can branch on it.
type Kind string

// Values of Kind.
const (
	KindExit       Kind = "exit"       // a rank's process exited with its own status
	KindSignal     Kind = "signal"     // a rank's process was killed by a signal
	KindMemory     Kind = "memory"     // a rank's process was killed by the OOM killer
	KindPanic      Kind = "panic"      // a rank's process panicked
	KindNoFinish   Kind = "no-finish"  // status 0 without a finish record
	KindError      Kind = "error"      // the training function returned an error
	KindMismatch   Kind = "mismatch"   // ranks disagree about order, shape, type or version
	KindNonFinite  Kind = "non-finite" // NaN or Inf in loss or gradients
	KindCheckpoint Kind = "checkpoint" // a checkpoint could not be written or read
	KindData       Kind = "data"       // a data file is invalid
	KindHost       Kind = "host"       // a rank's host was lost
	KindLost       Kind = "lost"       // a peer was lost and no new generation formed
	KindTimeout    Kind = "timeout"    // an operation timed out
	KindHelp       Kind = "help"       // a rank printed its usage text; not a failure
	KindStopped    Kind = "stopped"    // a stop was requested
	KindPaused     Kind = "paused"     // the epochs of --stop-after are done
	KindMaxSteps   Kind = "max-steps"  // the steps of --max-steps are done; not a failure
	KindLaunch     Kind = "launch"     // the program could not be started or built
)

// Exit statuses that gorun uses in addition to a rank's own. They follow sysexits.h where possible.
const (
	StatusUsage      = 64 // invalid flags or input file
	StatusNoHost     = 69
	StatusCheckpoint = 74
	StatusTemporary  = 75 // temporary failure; resubmit the job
	StatusDisagree   = 76
	StatusAuth       = 77
)

// Finish reports that a rank's training function returned without error.
type Finish struct {
	Member     string   `json:"member"`
	Rank       int      `json:"rank"`
	Generation uint64   `json:"generation"`
	Step       int      `json:"step"`
	Summary    []string `json:"summary,omitempty"` // phrases for the job's summary line, from rank 0
	// Values holds the program's final custom metrics, from rank 0.
	Values *Values `json:"values,omitempty"`
	// Bundle is the location of the last model that rank 0 exported.
	Bundle *Bundle `json:"bundle,omitempty"`
}

// Bundle locates the model that a job exported. A bundle is a directory of model versions for serving, and each
// export adds one version.
type Bundle struct {
	Host   string `json:"host"`
	Path   string `json:"path"`   // absolute path of the version's directory on Host
	SHA256 string `json:"sha256"` // checksum of model.onnx
}

// Saved reports that a checkpoint is durable or, if Pending or Error is set, that it is not.
type Saved struct {
	Generation uint64 `json:"generation"`
	Step       int    `json:"step"`
	Path       string `json:"path"`
	Resumed    bool   `json:"resumed,omitempty"` // the checkpoint already existed, and the job resumed from it
	Run        string `json:"run,omitempty"`     // run that the checkpoint belongs to
	// Seconds is the time from taking the snapshot until the checkpoint was durable.
	Seconds float64 `json:"seconds,omitempty"`
	// Pending is set if the checkpoint is not written yet. It is the ID of a worker that holds the training state
	// of Step and is working on saving it.
	Pending string `json:"pending,omitempty"`
	// Error explains why the checkpoint could not be written. In that case, Path is a copy in the fallback
	// directory, or "" if there is none.
	Error string `json:"error,omitempty"`
	// Background means that the ranks did not wait for the checkpoint, and kept training.
	Background bool `json:"background,omitempty"`
}

// Stranded reports that a rank is alive but has lost its connections to its peers, and that no known process exit
// explains the loss.
type Stranded struct {
	Member     string `json:"member"`
	Generation uint64 `json:"generation"`
	Detail     string `json:"detail"`
	Why        string `json:"why,omitempty"` // set if nothing failed but the ranks request a new generation
	// Peer is the member that the rank lost or could not connect to, or "" if unknown.
	Peer string `json:"peer,omitempty"`
	// Damaged is set if data was corrupted in transit. It holds the IDs of the workers at the two ends of that
	// connection.
	Damaged []string `json:"damaged,omitempty"`
	// Unsaved is set if the rank is about to exit with training state that is in no checkpoint. Its value is the
	// step number of that state. The rank then waits for an emergency generation, in which the surviving ranks
	// reconnect only to save a checkpoint.
	Unsaved int `json:"unsaved,omitempty"`
}

// A Command is a request from the launcher to all ranks. All ranks act on it after the same step.
type Command struct {
	Stop       bool   `json:"stop"`
	Checkpoint bool   `json:"checkpoint"`
	Stacks     bool   `json:"stacks,omitempty"` // dump stack traces immediately
	Trace      string `json:"trace,omitempty"`  // ID of the only member that prints its Python stack, immediately
	Why        string `json:"why"`
}

// ByTimeLimit takes the place of a user's name when a job stops because its scheduler is about to end it.
const ByTimeLimit = "the scheduler's time limit"
