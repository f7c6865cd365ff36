// Package jobstore stores detached jobs on disk, so that they can resume after all their processes are lost.
//
// Each coordinator replica of a job writes a Record to its host's Store, and holds a lock on the record while it
// runs. When no replica is left, the hosts' agents compare their copies of the record with Assess. The job may
// resume only if a copy is available on a majority of the hosts that last ran its Raft voters. The new replicas
// start on those hosts, and each must lock its host's record. Any two majorities share a host, so the job resumes
// only once, regardless of the order in which hosts come back.
package jobstore

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// Format is the record format version that this package writes. Records with a newer version are ignored.
const Format = 1

// A Record is the state of a detached job as one of its coordinator replicas last saved it to disk. It holds what
// is needed to decide whether, and on which hosts, the job can resume.
type Record struct {
	Format  int       `json:"format"`
	ID      string    `json:"id"` // unique, unlike the job's name
	Job     string    `json:"job"`
	User    string    `json:"user,omitempty"`
	Command string    `json:"command"`
	Started time.Time `json:"started"`
	Written time.Time `json:"written"`

	// Attempt is the number of times that the job has tried to resume, and is 0 in its first run. Term and Index
	// identify the last entry that the replica's Raft log has reached in this attempt.
	Attempt int    `json:"attempt"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	// Voters lists the hosts of the replicas that are Raft voters. While the job is resuming, Voters still lists
	// those of the previous attempt, and Next lists the new ones. A newer record than this one may then exist on a
	// host in either list.
	Voters []string `json:"voters"`
	Next   []string `json:"next,omitempty"`
	Hosts  []string `json:"hosts"` // hosts that may be running ranks

	PID      int  `json:"pid"`                // of the coordinator replica
	Member   bool `json:"member,omitempty"`   // the replica has the job's state, unlike a standby
	Orphaned bool `json:"orphaned,omitempty"` // the replica cannot reach a leader

	Begun       bool            `json:"begun,omitempty"`
	Checkpoints bool            `json:"checkpoints,omitempty"` // the job has a checkpoint directory
	Ranks       int             `json:"ranks,omitempty"`       // set by gorun resize
	Steps       int             `json:"steps"`
	Saved       string          `json:"saved,omitempty"`     // the newest checkpoint
	Run         string          `json:"run,omitempty"`       // the run that Saved belongs to
	Fruitless   int             `json:"fruitless,omitempty"` // consecutive resumes that saved no new checkpoint
	StoppedBy   string          `json:"stopped_by,omitempty"`
	Verdict     *job.Verdict    `json:"verdict,omitempty"` // set once the job has ended permanently
	Events      []control.Event `json:"events,omitempty"`  // excludes the end event
}

// compare orders two records of the same job from older to newer.
func compare(a, b Record) int {
	return cmp.Or(cmp.Compare(a.Attempt, b.Attempt), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Steps, b.Steps))
}

// A Copy is one host's Record of a job, together with whether the coordinator replica that wrote it is still
// running.
type Copy struct {
	Record
	Live bool `json:"live,omitempty"` // the record's coordinator replica is running
}

// A Report lists the detached jobs in one host's [Store].
type Report struct {
	Copies []Copy   `json:"copies,omitempty"`
	Ended  []string `json:"ended,omitempty"` // IDs of jobs that have ended permanently
}

// A Query asks a host's agent for a [Report] of the detached jobs that it has stored.
type Query struct {
	Events string `json:"events,omitempty"` // include the events of jobs with this name prefix; "" for none
	Stop   string `json:"stop,omitempty"`   // first end the job with this ID, unless its coordinator is running
	By     string `json:"by,omitempty"`     // who requested Stop
}

// Collect returns the reports of the hosts that respond to a query. ask must send the encoded query to all hosts
// and return their responses.
func Collect(q Query, ask func(query []byte) map[string][]byte) map[string]Report {
	query, _ := json.Marshal(q) // cannot fail: Query has only strings
	reports := map[string]Report{}
	for host, text := range ask(query) {
		var r Report
		if json.Unmarshal(text, &r) == nil {
			reports[host] = r
		}
	}
	return reports
}
