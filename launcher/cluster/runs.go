package cluster

import "context"

// A runsRequest asks a daemon for a job's entry in the host's run history or, if Job is "", for the list of all
// entries.
type runsRequest struct {
	Job string `json:"job,omitempty"`
}

// runs responds with a run from this host's run history, or with the list of its runs. The response is empty if the
// result is too large.
func (d *Daemon) runs(r runsRequest) (a response) {
	if d.o.Runs != nil {
		a.Past = d.o.Runs(r.Job, jobsBytes)
	}
	if len(a.Past) > jobsBytes {
		a.Past = nil
	}
	return a
}

// Runs returns each host's record of a job's run or, if job is "", each host's list of runs. The entry for a host
// that doesn't respond is nil.
func (c *Client) Runs(ctx context.Context, job string) [][]byte {
	return c.recall(ctx, request{Runs: &runsRequest{Job: job}})
}
