package cluster

import "context"

// past responds with the event log of a job that has ended, if it fits in a response.
func (d *Daemon) past(job string) (a response) {
	if d.o.Past != nil {
		a.Past = d.o.Past(job)
	}
	if len(a.Past) > jobsBytes {
		a.Past = nil
	}
	return a
}

// Past returns the longest event log that any host has for a job that has ended, or nil if no host has one.
func (c *Client) Past(ctx context.Context, job string) (story []byte) {
	for _, one := range c.recall(ctx, request{Past: job}) {
		if len(one) > len(story) {
			story = one
		}
	}
	return story
}

// stored answers a query about the detached jobs on this host's disk.
func (d *Daemon) stored(query []byte) (a response) {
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

// recall sends request r to all hosts concurrently, and returns the payload (the Past field) of each response, in
// the order of c.hosts. The entry of a host that doesn't respond is nil.
func (c *Client) recall(ctx context.Context, r request) [][]byte {
	ctx, cancel := context.WithTimeout(ctx, jobsBound)
	defer cancel()
	told := make([][]byte, len(c.hosts))
	c.each(func(i int, h HostInfo) {
		t, err := c.connect(ctx, h)
		if err != nil {
			return // another host may have the data
		}
		if a, _, err := exchange(ctx, t, r); err == nil {
			told[i] = a.Past
		}
	})
	return told
}
