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
	commandBytes = 1 << 10         // of a job's command line that are told
	jobsBytes    = maxFrame / 2    // of all jobs of a host
	jobsBound    = 2 * time.Second // for a host to tell its jobs
	jobsAtOnce   = 64              // hosts that are asked at the same time
	vacatedLook  = 20 * time.Millisecond
)

// entryOf returns the list entry of the job that a job agent's letter names, or nil if it names none.
func entryOf(letter []byte) *joblist.Entry {
	var of struct {
		Job, Broker, User string
		Secret            []byte
		Listing           joblist.Entry // older launchers send none
	}
	if json.Unmarshal(letter, &of) != nil || of.Job == "" || len(of.Secret) != control.SecretBytes {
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

// unlist stops listing the job of a job agent whose launcher has ended it or is gone.
func (d *Daemon) unlist(c *child) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c.job = nil
}

// withServed adds to entries the attached jobs that have slots of this host.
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

// listJobs returns the jobs that this daemon's user has started on this host, and those of any user that have
// slots here. Whoever holds the cluster's key can run programs as this daemon's user, and so may know their seeds.
func (d *Daemon) listJobs() answer {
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
	return answer{Jobs: l}
}

// Vacated waits until a job has no slots of some hosts any more, or ctx ends.
func (c *Client) Vacated(ctx context.Context, job string, on []string) {
	tick := time.NewTicker(vacatedLook)
	defer tick.Stop()
	for c.taken(ctx, job, on) > 0 {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// taken is the slots that a job has of some hosts. One that doesn't answer has none to give.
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

// each calls ask for every host, many at once, and returns when all have been asked.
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

// Job is one that runs on a host of the cluster.
type Job struct {
	joblist.Entry        // as it looks from here
	Host          string // its launcher's
	Addr          string // IP address of that
}

// Jobs asks all hosts for their jobs, all at once. Those that don't answer, or not with all
// they have, are named in the errors.
func (c *Client) Jobs(ctx context.Context) (all []Job, missing []error) {
	found := make([][]Job, len(c.hosts))
	errs := make([]error, len(c.hosts))
	c.each(func(i int, h HostInfo) { found[i], errs[i] = c.jobsOf(ctx, h) })
	all = slices.Concat(found...)
	listed := map[string]bool{} // by seed
	for _, j := range all {
		listed[j.Seed] = listed[j.Seed] || j.Launcher == ""
	}
	all = slices.DeleteFunc(all, func(j Job) bool { // the launcher's own entry counts, else the first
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
	var a answer
	if err == nil {
		a, _, err = exchange(bounded, t, request{Jobs: true})
	}
	if err == nil && a.Jobs == nil {
		err = errors.New("its answer is one to another question")
	}
	if err != nil {
		return nil, fmt.Errorf("host %s doesn't tell its jobs: %w", h.Name, err)
	}
	var all []Job
	for _, e := range a.Jobs.Entries {
		j := Job{e.From(ip), cmp.Or(e.Launcher, h.Name), ip}
		if e.Launcher != "" && !e.Local() {
			j.Addr, _, _ = net.SplitHostPort(j.Broker) // dialling it says what is wrong
		}
		all = append(all, j)
	}
	if a.Jobs.Left > 0 {
		err = fmt.Errorf("host %s has %d more jobs than it can tell", h.Name, a.Jobs.Left)
	}
	return all, err
}

// Here says whether a daemon of this host has left its address in the folder.
func Here(runtime string) bool {
	all, err := traces(runtime)
	return err == nil && len(all) > 0
}
