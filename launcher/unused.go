package launcher

import (
	"strings"

	"github.com/gorun-ml/gorun/launcher/job"
)

// ignored returns a warning about the flags that had no effect on a finished job, or "" if there are none. v is the
// job's result, and idle is true if its ranks never called worker.Run.
func (o *Options) ignored(v job.Verdict, idle bool) string {
	limit := o.Guards.MaxSteps
	switch {
	case idle:
		return o.unused(v.Steps > 0)
	case limit == 0 || !v.OK || v.MaxStepsReached:
		return ""
	case v.Steps == 0:
		return "--max-steps had nothing to count: the program has reported no steps"
	case v.Steps > limit && !o.Checkpoint.Resume:
		return "--max-steps had no effect: the program uses an older version of gorun's library; update it"
	}
	return ""
}

// unused returns a line that lists the flags that had no effect because the program never called worker.Run, or ""
// if there are none. stepped is true if the ranks reported training steps even so.
func (o *Options) unused(stepped bool) string {
	var flags []string
	for _, f := range []struct {
		given      bool
		flag, task string
	}{
		{o.Checkpoint.Dir != "", "--checkpoint", "save"},
		{o.Guards.StopAfter > 0, "--stop-after", "count"},
		{o.Guards.MaxSteps > 0 && !stepped, "--max-steps", "count"},
		{o.Metrics != "" && !stepped, "--metrics", "measure"},
		{o.Spares > 0 && !o.warm(), "--spares", "replace"},
		{o.Encrypt, "--encrypt", "encrypt"},
	} {
		if f.given {
			flags = append(flags, f.flag+" had nothing to "+f.task)
		}
	}
	if flags == nil {
		return ""
	}
	line := strings.Join(flags, ", ") + ": no rank called worker.Run, so the program must do this itself"
	if strings.HasSuffix(o.Program, ".py") {
		line += ", or train with Trainer, Lightning, or gorun.recovery or elastic.run of gorun's Python package"
	}
	if o.Encrypt {
		line += `; torch's backend "gorun" does encrypt`
	}
	return line
}
