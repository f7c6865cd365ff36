package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// advertise gossips this host's slots and state to the cluster whenever they change, until ctx is done.
func (d *Daemon) advertise(ctx context.Context) {
	for {
		select {
		case <-d.changed:
		case <-ctx.Done():
			return
		}
		if data, err := d.offer(tcpPort(d.control.Addr())).encode(); err == nil { // always fits, because the widest offer was checked
			_ = d.hosts.SetMeta(data)
		}
	}
}

// offer returns what the daemon currently advertises to the cluster, including its free slots and number of job
// agents. port is its control port.
func (d *Daemon) offer(port int) offer {
	o := d.o.offer(port)
	d.mu.Lock()
	defer d.mu.Unlock()
	o.Free, o.Jobs, o.Drained = d.offered(), d.jobs, d.drained
	return o
}

// acquire reserves slots on this host for a job agent. The parameter "keeps" is true for a process of a detached
// job. Only such a process may request 0 slots, as a coordinator replica does.
func (d *Daemon) acquire(slots int, keeps bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if slots < 0 || slots == 0 && !keeps {
		return usage("%d slots of host %s: want at least 1", slots, d.o.Name)
	}
	if d.drained && slots > 0 {
		return fmt.Errorf("%w: host %s is drained: use another, or gorun drain --undo %s", ErrSlots, d.o.Name, d.o.Name)
	}
	if slots > d.free {
		return fmt.Errorf("%w: host %s has %d of %s free and %d were requested: request fewer, or wait until a job ends",
			ErrSlots, d.o.Name, max(d.free, 0), words.Plural(d.o.Slots, "slot"), slots)
	}
	d.free -= slots
	d.jobs++
	d.offerChanged()
	return nil
}

// release frees the slots of a job agent that has exited.
func (d *Daemon) release(slots int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free += slots
	d.jobs--
	d.offerChanged()
	d.idle.Broadcast()
}

func (d *Daemon) offerChanged() {
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// status returns all hosts that this daemon knows, including its own.
func (d *Daemon) status() *status {
	self := d.offer(tcpPort(d.control.Addr())).info(d.o.Name, d.Addr())
	d.mu.Lock()
	hosts := d.view.list()
	d.mu.Unlock()
	for i := range hosts {
		hosts[i].RTT = d.hosts.RTT(hosts[i].Name)
		hosts[i].Labels = maps.Clone(hosts[i].Labels)
	}
	hosts = append(hosts, self)
	slices.SortFunc(hosts, byName)
	return &status{Self: d.o.Name, Hosts: hosts}
}

// drain waits a limited time for all job agents to exit, and returns the number that remain.
func (d *Daemon) drain() int {
	late := false
	bound := time.AfterFunc(d.o.Grace+killBound+time.Second, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		late = true
		d.idle.Broadcast()
	})
	defer bound.Stop()
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.jobs > 0 && !late {
		d.idle.Wait()
	}
	return d.jobs
}
