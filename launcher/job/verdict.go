package job

import (
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Verdict is the machine-readable record of how a job ended. gorun --verdict writes it as JSON.
type Verdict struct {
	Job         string  `json:"job"`
	OK          bool    `json:"ok"`
	Status      int     `json:"status"`
	Cause       *Cause  `json:"cause"` // nil for success
	Generations uint64  `json:"generations"`
	Steps       int     `json:"steps"`
	Seconds     float64 `json:"seconds"`
	Started     float64 `json:"started"`                // Unix seconds
	Restarts    int     `json:"restarts"`               // number of restarts; a gang's ranks restart together and count once
	Saved       string  `json:"saved,omitempty"`        // newest checkpoint
	Run         string  `json:"run,omitempty"`          // the run that the checkpoint belongs to
	Resume      string  `json:"resume,omitempty"`       // the command that resumes from the checkpoint
	Unsaved     string  `json:"unsaved,omitempty"`      // why the steps after that checkpoint were not saved
	FailedSaves int     `json:"failed_saves,omitempty"` // checkpoints that could not be written
	Fallback    string  `json:"fallback,omitempty"`     // a copy of the last failed checkpoint, in the state directory
	Summary     string  `json:"summary,omitempty"`
	Flight      string  `json:"flight,omitempty"` // directory with the ranks' last operations before a failure
	// Values holds the last metrics that the program reported. If the program has finished, they describe the model
	// that it kept as its result.
	Values *control.Values `json:"values,omitempty"`
	// NotFinite lists the names that Values omits because their last value was NaN or infinite.
	NotFinite []string `json:"not_finite,omitempty"`
	// Bundle is where the program exported its model, if it finished.
	Bundle *control.Bundle `json:"bundle,omitempty"`
	// Folders lists temporary directories on other hosts that still contain files saved by ranks.
	Folders []Folder `json:"folders,omitempty"`
	// SamplesPerSecond is the training throughput, without start-up and recoveries; 0 if unknown.
	SamplesPerSecond float64 `json:"samples_per_second,omitempty"`
	// MaxStepsReached means that --max-steps ended the job before its program finished. The job is OK.
	MaxStepsReached bool `json:"max_steps_reached,omitempty"`
	// Resized is the number of ranks that gorun resize last gave the job, or 0 if the job was not resized.
	Resized int `json:"resized,omitempty"`
	// Setups describe the ranks of a benchmark that has reached --max-steps, in rank order.
	Setups []control.Setup `json:"setups,omitempty"`
	// CPUFallback is the first reason why a rank trained on the CPU although --device asked for a GPU.
	CPUFallback string `json:"cpu_fallback,omitempty"`

	unfit bool
}

// A Folder is a directory on one of a job's hosts.
type Folder struct {
	Host string `json:"host"`
	Path string `json:"path"`
}

// Unfit reports whether the job failed before its first step because of the checkpoint that it resumed from. The
// same command would fail again.
func (v Verdict) Unfit() bool { return v.unfit }

// Stopped reports whether the job ended early on request, rather than by a failure.
func (v Verdict) Stopped() bool {
	return v.Cause != nil && (v.Cause.Kind == control.KindStopped || v.Cause.Kind == control.KindPaused)
}

// Line returns the verdict as a one-line message, without the "gorun:" prefix. It is empty for a success without a
// summary.
func (v Verdict) Line() string {
	if v.OK && v.CPUFallback != "" {
		return v.Summary + " · " + control.CPUFallback + v.CPUFallback
	}
	if v.OK {
		return v.Summary
	}
	how := "failed: "
	if v.Stopped() {
		how = ""
	}
	line := "job " + v.Job + " " + how + words.Line(v.Cause.String())
	if v.CPUFallback != "" {
		line += "; " + control.CPUFallback + v.CPUFallback
	}
	for _, f := range v.Folders {
		line += "; any files that ranks saved are in " + f.Host + ":" + f.Path
	}
	mentioned := v.Cause.Kind == control.KindCheckpoint && strings.Contains(line, fmt.Sprint("checkpoint of step ", v.Steps))
	if v.Unsaved != "" && !mentioned && !strings.Contains(line, v.Unsaved) {
		line += fmt.Sprintf("; step %d was not saved: %s", v.Steps, v.Unsaved)
	}
	if v.Fallback != "" {
		line += "; it is in " + v.Fallback + " instead: copy that directory into the checkpoint directory before resuming"
	}
	if v.Saved != "" {
		line += "; newest checkpoint " + v.Saved
		if v.Resume != "" {
			line += ": resume with " + v.Resume
		}
	}
	return line
}
