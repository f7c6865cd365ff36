// Package access (implementation detail) implements role-based access control and rate limiting for served models.
package access

// An Action is an operation on a model that a role can allow.
type Action string

// The actions that a request can require. Permission for one action never implies permission for another.
const (
	Open    Action = "open"    // allowed for everyone, without a token: health checks
	Predict Action = "predict" // run inference
	Observe Action = "observe" // read metadata, metrics and drift reports
	Explain Action = "explain" // request explanations
	Promote Action = "promote" // change which version is served, or add to the next version's training data
)
