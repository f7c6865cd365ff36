package canary

import "time"

// Release is one version of a bundle in a registry.
type Release struct {
	Digest  string `json:"digest"` // of the manifest
	Version int    `json:"version"`
}

// Rollback is a release that was worse.
type Rollback struct {
	Release
	When time.Time `json:"when"`
	Why  string    `json:"why"`
}

// Candidate is a release on trial.
type Candidate struct {
	Release
	Progress
}

// Status is how the rollout of a model stands.
type Status struct {
	Model      string     `json:"model"`
	Follows    string     `json:"follows"`   // HOST/NAME:TAG
	Served     *Release   `json:"served"`    // nil before the first
	Candidate  *Candidate `json:"candidate"` // nil between trials
	RolledBack []Rollback `json:"rolled_back"`
	Problem    string     `json:"problem,omitempty"` // why the tag is not followed at the moment
	Asked      time.Time  `json:"asked,omitzero"`    // when the registry last answered
}
