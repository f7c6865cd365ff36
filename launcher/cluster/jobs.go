package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/joblist"
)

const (
	commandBytes = 1 << 10         // maximum reported length of a job's command line
	jobsBytes    = maxFrame / 2    // maximum size of a host's job list
	jobsBound    = 2 * time.Second // timeout for a host to list its jobs
	jobsAtOnce   = 64              // number of hosts queried concurrently
	vacatedPoll  = 20 * time.Millisecond
)

// entryOf returns the job list entry, as gorun ps shows it, for the job in a job agent's JSON configuration. It
// returns nil if the configuration names no valid job.
func entryOf(config []byte) *joblist.Entry {
	var of struct {
		Job, Broker, User string
		Secret            []byte
		Listing           joblist.Entry // older launchers send none
	}
	if json.Unmarshal(config, &of) != nil || of.Job == "" || len(of.Secret) != control.SecretBytes {
		return nil
	}
	e := of.Listing
	e.Job, e.Broker, e.User = cut(plain(of.Job), maxName), of.Broker, cut(plain(of.User), maxName)
	e.Seed, e.Launcher = control.BrokerSeed([control.SecretBytes]byte(of.Secret)), cmp.Or(cut(plain(e.Launcher), maxName), "another host")
	if e.Started.IsZero() {
		e.Started = time.Now()
	}
	return &e
}

// unlist removes the job of job agent c from the job list that this daemon reports, as to gorun ps. It is called
// when the job's launcher has ended the agent or is gone.
func (d *Daemon) unlist(c *child) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c.job = nil
}

// withServed appends to the job list entries any missing jobs that use slots on this host and are attached, that
// is, still supervised by their launcher.
func (d *Daemon) withServed(entries []joblist.Entry) []joblist.Entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.children {
		if c.job != nil && !slices.ContainsFunc(entries, func(e joblist.Entry) bool { return e.Seed == c.job.Seed }) {
			entries = append(entries, *c.job)
		}
	}
	return entries
}

// listJobs returns the jobs that this daemon's user started on this host, and any user's jobs that use slots here.
// The entries include the jobs' credentials. That is safe, because anyone with the cluster key can already run
// programs as this daemon's user.
func (d *Daemon) listJobs() response {
	var entries []joblist.Entry
	if d.o.Runtime != "" {
		var err error
		if entries, err = joblist.Read(d.o.Runtime); err != nil {
			return refuse(err)
		}
	}
	entries = d.withServed(entries)
	l := &jobList{}
	size := 0
	for i, e := range entries {
		e.Command = cut(e.Command, commandBytes)
		data, err := json.Marshal(e)
		size += len(data)
		if err != nil || size > jobsBytes {
			l.Left = len(entries) - i
			break
		}
		l.Entries = append(l.Entries, e)
	}
	return response{Jobs: l}
}

// Vacated waits until a job holds no slots on the given hosts, or ctx is done.
func (c *Client) Vacated(ctx context.Context, job string, on []string) {
	tick := time.NewTicker(vacatedPoll)
	defer tick.Stop()
	for c.taken(ctx, job, on) > 0 {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// taken returns the number of slots that a job holds on the given hosts. Hosts that don't respond count as 0.
func (c *Client) taken(ctx context.Context, job string, on []string) (total int) {
	slots := make([]int, len(c.hosts))
	c.each(func(i int, h HostInfo) {
		if !slices.Contains(on, h.Name) {
			return
		}
		if told, err := c.accountsOf(ctx, &h); err == nil && told != nil {
			for _, held := range told.Holds {
				if held.Job == job {
					slots[i] += held.Slots
				}
			}
		}
	})
	for _, n := range slots {
		total += n
	}
	return total
}

// each calls ask concurrently for every host, and returns when all calls have returned.
func (c *Client) each(ask func(i int, h HostInfo)) {
	turn := make(chan struct{}, jobsAtOnce)
	var asked sync.WaitGroup
	for i, h := range c.hosts {
		asked.Go(func() {
			turn <- struct{}{}
			defer func() { <-turn }()
			ask(i, h)
		})
	}
	asked.Wait()
}

// A Job is a job that is running in the cluster.
type Job struct {
	joblist.Entry        // with addresses as seen from this host
	Host          string // the launcher's host
	Addr          string // IP address of Host
}

// Jobs queries all hosts concurrently for their jobs. missing has an error for each host that did not respond or
// returned an incomplete list.
func (c *Client) Jobs(ctx context.Context) (all []Job, missing []error) {
	found := make([][]Job, len(c.hosts))
	errs := make([]error, len(c.hosts))
	c.each(func(i int, h HostInfo) { found[i], errs[i] = c.jobsOf(ctx, h) })
	all = slices.Concat(found...)
	listed := map[string]bool{} // by seed
	for _, j := range all {
		listed[j.Seed] = listed[j.Seed] || j.Launcher == ""
	}
	all = slices.DeleteFunc(all, func(j Job) bool { // deduplicate: keep the launcher's own entry, or else the first
		again := j.Launcher != "" && listed[j.Seed]
		listed[j.Seed] = true
		return again
	})
	slices.SortStableFunc(all, func(a, b Job) int { return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.Job, b.Job)) })
	return all, slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

func (c *Client) jobsOf(ctx context.Context, h HostInfo) ([]Job, error) {
	bounded, cancel := context.WithTimeoutCause(ctx, jobsBound, fmt.Errorf("no answer within %v", jobsBound))
	defer cancel()
	ip, _, err := net.SplitHostPort(h.Addr)
	if err != nil {
		return nil, fmt.Errorf("host %s at %q: %w", h.Name, h.Addr, err)
	}
	t, err := dialControl(bounded, net.JoinHostPort(ip, strconv.Itoa(h.ControlPort)), c.creds)
	var a response
	if err == nil {
		a, _, err = exchange(bounded, t, request{Jobs: true})
	}
	if err == nil && a.Jobs == nil {
		err = errors.New("unexpected response type")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list the jobs of host %s: %w", h.Name, err)
	}
	var all []Job
	for _, e := range a.Jobs.Entries {
		j := Job{e.From(ip), cmp.Or(e.Launcher, h.Name), ip}
		if e.Launcher != "" && !e.Local() {
			j.Addr, _, _ = net.SplitHostPort(j.Broker) // an invalid address is reported when it is dialed
		}
		all = append(all, j)
	}
	if a.Jobs.Left > 0 {
		err = fmt.Errorf("host %s has %d more jobs than fit in its response", h.Name, a.Jobs.Left)
	}
	return all, err
}

// Here reports whether a running local daemon has recorded its address in the runtime directory.
func Here(runtime string) bool {
	all, err := readDaemonFiles(runtime)
	return err == nil && len(all) > 0
}
