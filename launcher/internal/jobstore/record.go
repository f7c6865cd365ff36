// Package jobstore keeps detached jobs on disk, so that they survive the loss of all their processes.
//
// Each keeper of a job writes a record to its host's Store, and holds a lock on it while it lives. When no
// keeper is left, the agents compare their copies with Assess. The job may resume only if a majority of its last
// voters have a copy. The new keepers start on those hosts and must take their locks. Any two majorities share a
// host, so the job resumes once, in whatever order and groups the hosts return.
package jobstore

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// Format is the version of the records that this package writes. It ignores newer ones.
const Format = 1

// Record is what one keeper knew of a job when it last wrote.
type Record struct {
	Format  int       `json:"format"`
	ID      string    `json:"id"` // unique, unlike the name
	Job     string    `json:"job"`
	User    string    `json:"user,omitempty"`
	Command string    `json:"command"`
	Started time.Time `json:"started"`
	Written time.Time `json:"written"`

	// Attempt counts the attempts to resume. Term and Index are the end of the keeper's log in that attempt.
	Attempt int    `json:"attempt"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	// Voters is the hosts of the voting keepers. While an attempt starts it is still those of the one before,
	// and Next is the new ones: either group may have written a newer record.
	Voters []string `json:"voters"`
	Next   []string `json:"next,omitempty"`
	Hosts  []string `json:"hosts"` // that may have ranks

	PID      int  `json:"pid"`                // of the keeper
	Member   bool `json:"member,omitempty"`   // it has the job's state; a standby doesn't
	Orphaned bool `json:"orphaned,omitempty"` // it reaches no leader

	Begun       bool            `json:"begun,omitempty"`
	Checkpoints bool            `json:"checkpoints,omitempty"` // the job has a place for them
	Ranks       int             `json:"ranks,omitempty"`       // set by gorun resize
	Steps       int             `json:"steps"`
	Saved       string          `json:"saved,omitempty"`     // the newest checkpoint
	Run         string          `json:"run,omitempty"`       // that it belongs to
	Fruitless   int             `json:"fruitless,omitempty"` // resumes in a row that saved no newer checkpoint
	StoppedBy   string          `json:"stopped_by,omitempty"`
	Verdict     *job.Verdict    `json:"verdict,omitempty"` // set once the job has ended for good
	Events      []control.Event `json:"events,omitempty"`  // without an end
}

// compare orders two records of one job by age, the newer last.
func compare(a, b Record) int {
	return cmp.Or(cmp.Compare(a.Attempt, b.Attempt), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Steps, b.Steps))
}

// Copy is a record as a host has it now.
type Copy struct {
	Record
	Live bool `json:"live,omitempty"` // its keeper runs
}

// Report is what one host's store contains.
type Report struct {
	Copies []Copy   `json:"copies,omitempty"`
	Ended  []string `json:"ended,omitempty"` // IDs of jobs that have ended for good
}

// Query asks a host for its Report.
type Query struct {
	Events string `json:"events,omitempty"` // include the events of jobs whose name begins with this; "" for none
	Stop   string `json:"stop,omitempty"`   // first end the job of this ID, unless its keeper runs
	By     string `json:"by,omitempty"`     // who stops it
}

// Collect returns the reports of the hosts that answer a query. ask sends it to all, and returns their answers.
func Collect(q Query, ask func(query []byte) map[string][]byte) map[string]Report {
	query, _ := json.Marshal(q) // it has only strings
	reports := map[string]Report{}
	for host, text := range ask(query) {
		var r Report
		if json.Unmarshal(text, &r) == nil {
			reports[host] = r
		}
	}
	return reports
}
