package cluster

import "context"

// runsRequest asks for a run that a host keeps, or with no job for the list of them.
type runsRequest struct {
	Job string `json:"job,omitempty"`
}

// runs answers with what fits.
func (d *Daemon) runs(r runsRequest) (a answer) {
	if d.o.Runs != nil {
		a.Past = d.o.Runs(r.Job, jobsBytes)
	}
	if len(a.Past) > jobsBytes {
		a.Past = nil
	}
	return a
}

// Runs is what each host keeps of a job's run, or with no job its list of runs. A host that doesn't answer has nil.
func (c *Client) Runs(ctx context.Context, job string) [][]byte {
	return c.recall(ctx, request{Runs: &runsRequest{Job: job}})
}
