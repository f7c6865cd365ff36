package launcher

import (
	"encoding/hex"
	"io"

	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view/runs"
)

// mostDraws bounds the search for a free name. Where nearly all are taken, one is used again.
const mostDraws = 1000

// drawName draws a job's name, after the ID that a scheduler gave it, if any. It draws again while
// another job is known by that name.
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

// knownJobs is the names of jobs that run on this host, and of those that have ended and that gorun
// explain or gorun runs still knows. What can't be read has no names: a job starts without it too.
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
