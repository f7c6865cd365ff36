// Package control is what launcher and workers say to each other: subjects and messages on
// NATS, and the environment a worker is started with.
package control

// Report is what a rank says of one completed step. Samples and Loss are the whole
// world's, the times are this rank's.
type Report struct {
	Member        string  `json:"member"`
	Rank          int     `json:"rank"`
	Generation    uint64  `json:"generation"`
	Size          int     `json:"size"`
	T             float64 `json:"t"` // Unix seconds with microseconds
	Step          int     `json:"step"`
	Steps         int     `json:"steps"` // of the whole run; 0 if unknown
	Epoch         int     `json:"epoch"` // from 1
	Epochs        int     `json:"epochs"`
	StepOfEpoch   int     `json:"step_of_epoch"`        // from 1
	StepsPerEpoch int     `json:"steps_per_epoch"`      //
	What          string  `json:"what,omitempty"`       // those two count in place of an epoch's steps: "trees"
	Loss          float64 `json:"loss"`                 // 0 where it is not finite, which JSON can't say
	NotFinite     bool    `json:"not_finite,omitempty"` // the loss
	NoLoss        bool    `json:"no_loss,omitempty"`    // beside NotFinite: the program tells of none
	GradNorm      float64 `json:"grad_norm,omitempty"`  // of the averaged gradients, where it was computed
	Samples       int     `json:"samples"`
	// Where the time went since the step before was reported: all of it.
	ComputeMS   float64 `json:"compute_ms"`        // forward and backward
	CommMS      float64 `json:"comm_ms"`           // gradients still moved, after all ranks had done their backward pass
	InputMS     float64 `json:"input_ms"`          // rows were read
	WaitMS      float64 `json:"wait_ms"`           // the slowest rank was still at its backward pass
	OptimizerMS float64 `json:"optimizer_ms"`      // parameters were updated
	SaveMS      float64 `json:"save_ms"`           // a checkpoint held the step up
	OtherMS     float64 `json:"other_ms"`          // the program's own between the steps, and the rest
	Skipped     bool    `json:"skipped,omitempty"` // it was not finite, and not applied
	// Values are the program's own numbers.
	Values *Values `json:"values,omitempty"`
	// Histograms of the parameters come from rank 0, now and then. Keepers don't replicate them.
	Histograms *Histograms `json:"-"`
	// LeftOut has the names of those that were not finite, each with 0.
	LeftOut *Values `json:"left_out,omitempty"`
}

// Failure is why a rank gives up, said before it exits.
type Failure struct {
	Member     string `json:"member"`
	Rank       int    `json:"rank"` // -1 before it has one
	Generation uint64 `json:"generation"`
	Kind       Kind   `json:"kind"`
	Detail     string `json:"detail"` // one line
	Step       int    `json:"step"`
	Status     int    `json:"status"`              // the exit status it will end with
	Saved      string `json:"saved,omitempty"`     // newest checkpoint, if any
	SavedRun   string `json:"saved_run,omitempty"` // as Saved.Run
	// Blame is the rank at fault where all ranks end for it; nil for the one that says so.
	Blame *int `json:"blame,omitempty"`
	// Values are the program's own numbers where it pauses, from rank 0.
	Values *Values `json:"values,omitempty"`
	// Setup comes from every rank of a benchmark that has reached --max-steps.
	Setup *Setup `json:"setup,omitempty"`
}

// Kind classifies a cause. It is what tools branch on.
type Kind string

// The kinds of causes.
const (
	KindExit       Kind = "exit"       // a rank's process ended with a status of its own
	KindSignal     Kind = "signal"     // a rank's process was ended by a signal
	KindMemory     Kind = "memory"     // a rank's process was killed by the kernel for memory
	KindPanic      Kind = "panic"      // a rank's process panicked
	KindNoFinish   Kind = "no-finish"  // status 0 without a finish record
	KindError      Kind = "error"      // the training function returned an error
	KindMismatch   Kind = "mismatch"   // ranks disagree about order, shape, type or version
	KindNonFinite  Kind = "non-finite" // NaN or Inf in loss or gradients
	KindCheckpoint Kind = "checkpoint" // a checkpoint could not be written or read
	KindData       Kind = "data"       // a data file is bad
	KindHost       Kind = "host"       // a rank's host was lost
	KindLost       Kind = "lost"       // a peer was lost and no new generation came
	KindTimeout    Kind = "timeout"    // something did not happen within its bound
	KindHelp       Kind = "help"       // a rank told how its program is used, which is no failure
	KindStopped    Kind = "stopped"    // somebody asked for it
	KindPaused     Kind = "paused"     // the epochs of --stop-after are done
	KindMaxSteps   Kind = "max-steps"  // the steps of --max-steps are done, which is no failure
	KindLaunch     Kind = "launch"     // the program could not be started or built
)

// Exit statuses beside a rank's own (sysexits.h where one fits).
const (
	StatusUsage      = 64 // bad flags, or a bad file
	StatusNoHost     = 69
	StatusCheckpoint = 74
	StatusTemporary  = 75 // resubmit me
	StatusDisagree   = 76
	StatusAuth       = 77
)

// Finish is a rank's word that its training function returned without error.
type Finish struct {
	Member     string   `json:"member"`
	Rank       int      `json:"rank"`
	Generation uint64   `json:"generation"`
	Step       int      `json:"step"`
	Summary    []string `json:"summary,omitempty"` // phrases for the last line, from rank 0
	// Values are the program's own numbers at its end, from rank 0.
	Values *Values `json:"values,omitempty"`
	// Bundle is what rank 0 has exported last.
	Bundle *Bundle `json:"bundle,omitempty"`
}

// Bundle is where a job has exported its model to: one version of a bundle.
type Bundle struct {
	Host   string `json:"host"`
	Path   string `json:"path"`   // of the version's folder there, absolute
	SHA256 string `json:"sha256"` // of its model.onnx
}

// Saved reports that a checkpoint is durable or, if Pending or Error is set, that it is not.
type Saved struct {
	Generation uint64 `json:"generation"`
	Step       int    `json:"step"`
	Path       string `json:"path"`
	Resumed    bool   `json:"resumed,omitempty"` // it was there, and the job goes on from it
	Run        string `json:"run,omitempty"`     // that it belongs to
	// Seconds is the time from its snapshot until it was durable.
	Seconds float64 `json:"seconds,omitempty"`
	// Pending is the member that holds Step and is working toward a checkpoint of it.
	Pending string `json:"pending,omitempty"`
	// Error is why the checkpoint could not be written. Path is then that of a copy in the fallback
	// folder, or "".
	Error string `json:"error,omitempty"`
	// Background means that the ranks did not wait for the checkpoint, and kept training.
	Background bool `json:"background,omitempty"`
}

// Stranded is a living rank's word that its connections of a generation have failed and
// that no death has explained it.
type Stranded struct {
	Member     string `json:"member"`
	Generation uint64 `json:"generation"`
	Detail     string `json:"detail"`
	Why        string `json:"why,omitempty"` // nothing has failed: the ranks want to start over
	// Peer is the member to whom it lost its connection or could make none, "" if unknown.
	Peer string `json:"peer,omitempty"`
	// Damaged is two members of which one got something else than the other had sent.
	Damaged []string `json:"damaged,omitempty"`
	// Unsaved is the step of a state that no checkpoint has, if the rank is about to exit with it.
	// The rank waits for an emergency generation.
	Unsaved int `json:"unsaved,omitempty"`
}

// Command is what the launcher asks of all ranks. They act on it after the same step.
type Command struct {
	Stop       bool   `json:"stop"`
	Checkpoint bool   `json:"checkpoint"`
	Stacks     bool   `json:"stacks,omitempty"` // at once: to write down where they are
	Why        string `json:"why"`
}
