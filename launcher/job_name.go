package launcher

import (
	"encoding/hex"
	"io"

	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view/runs"
)

// mostDraws limits the attempts to draw a random job name that is not in use. If nearly all names are taken, a name
// is reused.
const mostDraws = 1000

// drawName returns a random job name of four hex digits, avoiding the names that are already known. id is a
// scheduler's job ID. If it is not empty, the name is prefixed with it.
func drawName(id string, known map[string]bool, random io.Reader) (name string) {
	for range mostDraws {
		var drawn [2]byte
		_, _ = io.ReadFull(random, drawn[:]) // crypto/rand never fails
		name = hex.EncodeToString(drawn[:])
		if id != "" {
			name = id + "-" + name
		}
		if !known[name] {
			break
		}
	}
	return name
}

// knownJobs returns the names of jobs running on this host, and of finished jobs that gorun explain or gorun runs
// still lists. Read errors are ignored, because they must not keep a job from starting.
func knownJobs(runtime, state string) map[string]bool {
	known := map[string]bool{}
	running, _ := joblist.Read(runtime)
	for _, e := range running {
		known[e.Job] = true
	}
	if state != "" {
		for _, file := range journal.PastFiles(state) {
			known[journal.PastName(file)] = true
		}
	}
	for _, job := range runs.Names(state) {
		known[job] = true
	}
	return known
}
