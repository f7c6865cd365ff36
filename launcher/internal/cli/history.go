package cli

import (
	"os"
	"slices"

	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view/runs"
)

// LocalEvents returns this host's copy of a past job's event log.
func LocalEvents(name string) ([]byte, error) {
	file, err := journal.PastJob(journal.StateFolder(os.LookupEnv), name)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}

// LocalRuns returns the contents of a job's file in this host's run history. If job is empty, it returns the index of
// this host's runs instead, limited to room bytes.
func LocalRuns(job string, room int) []byte {
	state := journal.StateFolder(os.LookupEnv)
	if job == "" {
		return runs.Index(state, room)
	}
	if !slices.Contains(runs.Names(state), job) {
		return nil
	}
	file, _ := runs.File(state, job) // on error, another host has the record
	return file
}
