package canary

import "time"

// Release is one version of a bundle in a registry.
type Release struct {
	Digest  string `json:"digest"` // the manifest's digest
	Version int    `json:"version"`
}

// A Rollback records a release that was rolled back.
type Rollback struct {
	Release
	When time.Time `json:"when"`
	Why  string    `json:"why"`
}

// Candidate is a release that is being evaluated as a canary, together with the progress of its trial.
type Candidate struct {
	Release
	Progress
}

// Status is the rollout state of a model that follows a tag in a registry.
type Status struct {
	Model      string     `json:"model"`
	Follows    string     `json:"follows"`   // HOST/NAME:TAG
	Served     *Release   `json:"served"`    // nil until the first release is loaded
	Candidate  *Candidate `json:"candidate"` // nil between trials
	RolledBack []Rollback `json:"rolled_back"`
	Problem    string     `json:"problem,omitempty"` // why the tag cannot currently be followed
	Asked      time.Time  `json:"asked,omitzero"`    // when the registry last responded
}
