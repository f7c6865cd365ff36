package job

import (
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Verdict is how a job ended, for machines.
type Verdict struct {
	Job         string  `json:"job"`
	OK          bool    `json:"ok"`
	Status      int     `json:"status"`
	Cause       *Cause  `json:"cause"` // nil for success
	Generations uint64  `json:"generations"`
	Steps       int     `json:"steps"`
	Seconds     float64 `json:"seconds"`
	Started     float64 `json:"started"`                // Unix seconds
	Restarts    int     `json:"restarts"`               // processes (for gangs: gangs) that were started anew
	Saved       string  `json:"saved,omitempty"`        // newest checkpoint
	Run         string  `json:"run,omitempty"`          // that it belongs to
	Resume      string  `json:"resume,omitempty"`       // the command that goes on from it
	Unsaved     string  `json:"unsaved,omitempty"`      // why the steps after that checkpoint are in none
	FailedSaves int     `json:"failed_saves,omitempty"` // checkpoints that could not be written
	Fallback    string  `json:"fallback,omitempty"`     // a copy of the last of those, in the state folder
	Summary     string  `json:"summary,omitempty"`
	Flight      string  `json:"flight,omitempty"` // folder of what ranks did last before a failure
	// Values are the last of the program's own numbers or, once it has finished, those of the model it keeps.
	Values *control.Values `json:"values,omitempty"`
	// NotFinite names those whose last value was left out of Values for that reason.
	NotFinite []string `json:"not_finite,omitempty"`
	// Bundle is where the program has exported its model to, if it has finished.
	Bundle *control.Bundle `json:"bundle,omitempty"`
	// Folders are temporary folders on other hosts in which files that ranks saved were left.
	Folders []Folder `json:"folders,omitempty"`
	// SamplesPerSecond is the training throughput, without start-up and recoveries; 0 if unknown.
	SamplesPerSecond float64 `json:"samples_per_second,omitempty"`
	// MaxStepsReached means that --max-steps has ended the job, and not its program. The job is OK.
	MaxStepsReached bool `json:"max_steps_reached,omitempty"`
	// Setups describe the ranks of a benchmark that has reached --max-steps, in rank order.
	Setups []control.Setup `json:"setups,omitempty"`

	unfit bool
}

// Folder is a folder on one of a job's hosts.
type Folder struct {
	Host string `json:"host"`
	Path string `json:"path"`
}

// Unfit says whether the job was refused before its first step because of the checkpoint that it
// resumed from: the same command would fail again.
func (v Verdict) Unfit() bool { return v.unfit }

// Stopped says whether the job has ended early because it was asked to, and not by a failure.
func (v Verdict) Stopped() bool {
	return v.Cause != nil && (v.Cause.Kind == control.KindStopped || v.Cause.Kind == control.KindPaused)
}

// Line is the verdict as one line for people, without "gorun:". It is empty for a success
// that has nothing to say.
func (v Verdict) Line() string {
	if v.OK {
		return v.Summary
	}
	how := "failed: "
	if v.Stopped() {
		how = ""
	}
	line := "job " + v.Job + " " + how + words.Line(v.Cause.String())
	for _, f := range v.Folders {
		line += "; any files that ranks saved are in " + f.Host + ":" + f.Path
	}
	if said := v.Cause.Kind == control.KindCheckpoint && strings.Contains(line, fmt.Sprint("checkpoint of step ", v.Steps)); v.Unsaved != "" && !said && !strings.Contains(line, v.Unsaved) {
		line += fmt.Sprintf("; step %d was not saved: %s", v.Steps, v.Unsaved)
	}
	if v.Fallback != "" {
		line += "; it is in " + v.Fallback + " instead: copy that folder into the checkpoint folder before resuming"
	}
	if v.Saved != "" {
		line += "; newest checkpoint " + v.Saved
		if v.Resume != "" {
			line += ": resume with " + v.Resume
		}
	}
	return line
}
