package launcher

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// pastFlights is the number of recent jobs whose flight records are kept for gorun explain. A flight record lists a
// rank's last operations. A rank writes one when a failure interrupts training.
const pastFlights = 16

// flightFolder returns the directory where a host's ranks write flight records (their last operations before a
// failure). It returns "" if the host's agent chooses the directory.
func (l *launch) flightFolder(host string) string {
	switch {
	case l.Flight != "":
		return filepath.Join(l.Flight, l.job)
	case l.State != "" && host == l.host:
		return filepath.Join(l.State, "flight", l.job)
	}
	return ""
}

// recordedFlights returns the directory with the flight records (last operations before a failure) that this job's
// ranks wrote on this host, or "" if there are none.
func (l *launch) recordedFlights() string {
	dir := l.flightFolder(l.host)
	if entries, err := os.ReadDir(dir); dir == "" || err != nil || len(entries) == 0 {
		return ""
	}
	return dir
}

// withFlights returns env with GORUN_FLIGHT set to the flight record directory that this user's gorun explain
// reads, unless the variable is already set.
func withFlights(env []string) []string {
	look := envlist.Lookup(env)
	asked, _ := look("GORUN_FLIGHT")
	state := journal.StateFolder(look)
	if asked != "" || state == "" {
		return env
	}
	job, _ := look("GORUN_JOB")
	return envlist.Merge(env, []string{"GORUN_FLIGHT=" + filepath.Join(state, "flight", job)})
}

// forgetFlights removes the flight records of all but the newest pastFlights jobs from the given state directory.
func forgetFlights(state string) {
	if state == "" {
		return
	}
	dir := filepath.Join(state, "flight")
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) <= pastFlights {
		return
	}
	age := map[string]time.Time{}
	var jobs []string
	for _, e := range entries {
		if info, err := e.Info(); err == nil && e.IsDir() {
			age[e.Name()] = info.ModTime()
			jobs = append(jobs, e.Name())
		}
	}
	slices.SortFunc(jobs, func(a, b string) int { return age[a].Compare(age[b]) })
	for _, old := range jobs[:max(0, len(jobs)-pastFlights)] {
		_ = os.RemoveAll(filepath.Join(dir, old)) // the next job retries
	}
}
