// Package access decides who may do what with which model, and how often.
package access

// Action is what a request does to a model.
type Action string

// The actions. None includes another.
const (
	Open    Action = "open"    // for everybody, without a token: health
	Predict Action = "predict" // have it answer
	Observe Action = "observe" // read its metadata, metrics and drift
	Explain Action = "explain" // have it give reasons
	Promote Action = "promote" // change what is served, or what the next version learns from
)
