package job

import (
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// said logs a line from a rank. A warning of a fallback to the CPU is logged only once, however many ranks send it,
// and is kept for the verdict.
func (j *Job) said(c *candidate, line string) {
	line = words.Line(line)
	if reason, ok := strings.CutPrefix(line, control.CPUFallback); ok {
		if slices.Contains(j.cpuFallbacks, reason) {
			return
		}
		j.cpuFallbacks = append(j.cpuFallbacks, reason)
	}
	j.about(c).note("%s", line)
}

// onlyLogged reports whether r is a line from a rank on which the verdict doesn't depend.
func (r Record) onlyLogged() bool {
	return r.Said != nil && !(r.decided && strings.HasPrefix(r.Said.Line, control.CPUFallback))
}
