package cluster

import "context"

// past answers with the story of a job that has ended, if it fits.
func (d *Daemon) past(job string) (a answer) {
	if d.o.Past != nil {
		a.Past = d.o.Past(job)
	}
	if len(a.Past) > jobsBytes {
		a.Past = nil
	}
	return a
}

// Past is the story of a job that has ended, from the host that knows most of it; nil where none does.
func (c *Client) Past(ctx context.Context, job string) (story []byte) {
	for _, one := range c.recall(ctx, request{Past: job}) {
		if len(one) > len(story) {
			story = one
		}
	}
	return story
}

// stored answers a query about the detached jobs on this host's disk.
func (d *Daemon) stored(query []byte) (a answer) {
	if d.o.Stored != nil {
		a.Past = d.o.Stored(query)
	}
	return a
}

// Stored sends a query about detached jobs to all hosts, and returns the answers by host.
func (c *Client) Stored(ctx context.Context, query []byte) map[string][]byte {
	answers := map[string][]byte{}
	for i, one := range c.recall(ctx, request{Stored: query}) {
		if len(one) > 0 {
			answers[c.hosts[i].Name] = one
		}
	}
	return answers
}

// recall asks all hosts for something that they keep.
func (c *Client) recall(ctx context.Context, r request) [][]byte {
	ctx, cancel := context.WithTimeout(ctx, jobsBound)
	defer cancel()
	told := make([][]byte, len(c.hosts))
	c.each(func(i int, h HostInfo) {
		t, err := c.connect(ctx, h)
		if err != nil {
			return // others may know
		}
		if a, _, err := exchange(ctx, t, r); err == nil {
			told[i] = a.Past
		}
	})
	return told
}
