package job

import (
	"slices"

	"github.com/gorun-ml/gorun/launcher/words"
)

// A Python gang can restart from warm processes: interpreters that have already imported the script's libraries. The
// agents keep and use those processes. The job only requests them, and reports their use.

// wantsWarm reports whether each rank should have a warm process.
func (j *Job) wantsWarm() bool { return j.Warm && !j.hasJoined() && j.Restarts > 0 }

// launched records how a rank was started. Once that is known for all ranks of a restart, it logs how many were warm.
func (j *Job) launched(e Launched) {
	c := j.members[e.Member]
	if c == nil || c.launched || j.attempt == 1 {
		return
	}
	c.launched, c.warm = true, e.Warm
	if j.launches++; j.launches != len(j.slots) {
		return
	}
	all := j.candidates()
	ranks := len(all)
	if warm := len(slices.DeleteFunc(all, func(c *candidate) bool { return !c.warm })); warm > 0 {
		j.note("restarted %d of %s from warm processes", warm, words.Plural(ranks, "rank"))
		return
	}
	j.note("no warm process was ready, so the ranks import their libraries again; " +
		"warm processes need gorun's Python package, and a script that begins with its imports")
}

// scriptError reports whether rank c ended as Python does after an exception (status 1) or a usage error (status 2),
// and not because of another rank.
func (c *candidate) scriptError() bool {
	return (c.end.Status == 1 || c.end.Status == 2) && !c.end.LostPeer && c.end.lost == ""
}
