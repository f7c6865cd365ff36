// Package group has processes compute together that found each other by themselves, as those of
// torch.distributed do: each opens a door, tells the others where it is, and joins them.
package group

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/shm"
	"github.com/gorun-ml/gorun/collective/transport/tcp"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/probe"
)

// protocol is the version that the processes must have in common.
const protocol = "gorun/python/2"

// Config is a process's part of a group.
type Config struct {
	Secret    [32]byte // which all of the group have, and nobody else
	Bind      string   // the address that the others reach
	Transport string   // "tcp" for no shared memory, "shm" for an error where there is none; else where it works
	Encrypt   bool     // what leaves a host
	// Algorithm is the all-reduce for all sizes, by its name in topology, or "shared". Empty chooses by size.
	Algorithm string
	// Usual has algorithms follow from the processes and their hosts alone, not from what communication
	// is measured to cost.
	Usual bool
	// Patience is how long a process waits for the others to join, and in each operation.
	Patience time.Duration
}

// Peer is where a process of the group is found.
type Peer struct {
	Host string `json:"host"` // what shares memory
	Addr string `json:"addr"`
	// HasSecret is set if the process authenticates with the job's secret. Either all of a group do, or none.
	HasSecret bool `json:"has_secret,omitempty"`
}

// Group is one process's end of a group. Its operations are called by one goroutine at a time, in the
// same order by all processes.
type Group struct {
	c      Config
	peer   Peer
	fabric *shm.Fabric
	mesh   transport.Mesh
	comm   *collective.Comm
	mail   *mailbox
	end    sync.Once

	joined   time.Time
	begun    atomic.Int64 // when the operation under way has begun, since joined; 0 for none
	patience atomic.Int64 // a time.Duration
	look     *time.Ticker
	left     chan struct{}
	watching sync.WaitGroup
}

// Open makes a process reachable for the others.
func Open(c Config) (*Group, error) {
	inner, err := tcp.Listen(tcp.Config{
		Listen: net.JoinHostPort(c.Bind, "0"), Job: "group", Secret: c.Secret, Version: protocol, Encrypt: c.Encrypt, CRC32C: kernels.CRC32C,
	})
	if err != nil {
		return nil, err
	}
	fabric, err := shm.New(inner, shm.Config{Require: c.Transport == "shm", Forbid: c.Transport == "tcp"})
	if err != nil {
		return nil, errors.Join(err, inner.Close())
	}
	machine, _ := os.Hostname() // without a name, its address must do
	return &Group{c: c, fabric: fabric, peer: Peer{Host: transport.HostName(machine, c.Bind), Addr: fabric.Addr()}}, nil
}

// Peer is what the others have to know.
func (g *Group) Peer() Peer { return g.peer }

// Join connects the processes, this one being peers[rank]. All do so at once.
func (g *Group) Join(rank int, peers []Peer) error {
	if rank < 0 || rank >= len(peers) || peers[rank] != g.peer {
		return fmt.Errorf("%d processes, of which this should be number %d: it isn't among them", len(peers), rank)
	}
	all := make([]transport.Peer, len(peers))
	hosts := []string{}
	var w topology.World
	for r, p := range peers {
		all[r] = transport.Peer{Rank: r, ID: p.Addr, Host: p.Host, Addr: p.Addr}
		at := slices.Index(hosts, p.Host)
		if at < 0 {
			at = len(hosts)
			hosts = append(hosts, p.Host)
		}
		w.Hosts = append(w.Hosts, at)
	}
	ctx, giveUp := context.WithCancelCause(context.Background())
	late := time.AfterFunc(g.c.Patience, func() { giveUp(fmt.Errorf("not all ranks have joined within %v", g.c.Patience)) })
	mesh, err := g.fabric.Mesh(ctx, 1, rank, all)
	late.Stop()
	if err != nil {
		return fmt.Errorf("connecting %d ranks: %w", len(peers), err)
	}
	links, err := g.costs(mesh, w, rank)
	if err == nil {
		err = checkAlgorithm(g.c.Algorithm, mesh, len(peers))
	}
	if err != nil {
		return errors.Join(err, mesh.Close(err))
	}
	g.mesh, g.joined, g.left = mesh, time.Now(), make(chan struct{})
	g.comm = collective.New(mesh, w, rank, collective.Options{Lanes: 1, Algorithm: g.c.Algorithm, Links: &links})
	g.mail, g.look = newMailbox(mesh, rank, len(peers)), time.NewTicker(time.Hour)
	g.SetPatience(g.c.Patience)
	g.watching.Go(g.watch)
	return nil
}

// checkAlgorithm returns an error if the ranks of mesh cannot run the all-reduce of that name.
func checkAlgorithm(name string, mesh transport.Mesh, size int) error {
	switch name {
	case "":
		return nil
	case "shared":
		window, ok := mesh.(transport.Window)
		if size > 1 && (!ok || len(window.Sharing()) < size) {
			return fmt.Errorf("algorithm shared: not all %d ranks share memory: they need one host and --transport auto or shm", size)
		}
		return nil
	}
	_, err := topology.Find(topology.AllReduce, name)
	return err
}

// costs is what communication costs. Between hosts it is measured, which takes some milliseconds.
func (g *Group) costs(mesh transport.Mesh, w topology.World, rank int) (topology.Links, error) {
	if g.c.Usual || len(w.ByHost()) == 1 {
		return probe.Usual(w), nil
	}
	links, err := probe.Measure(mesh, w, rank, runtime.NumCPU())
	if err != nil {
		return links, err
	}
	said, err := probe.Tell(mesh, rank, w.Size(), probe.Encode(links))
	if err != nil {
		return links, err
	}
	return probe.Decode(said)
}

// Near is how many processes of the group this host has.
func (g *Group) Near() int {
	w := g.comm.World()
	n := 0
	for _, h := range w.Hosts {
		if h == w.Hosts[g.comm.Rank()] {
			n++
		}
	}
	return n
}

// Abort makes all operations and messages fail with cause, on all ranks. Any goroutine may call it once
// the group has joined. The group must still be closed.
func (g *Group) Abort(cause error) {
	_ = g.mesh.Close(cause) // the operations report it
}

// Close leaves the group. Messages that are under way fail.
func (g *Group) Close() (err error) {
	g.end.Do(func() {
		if g.comm != nil {
			g.begin() // leaving waits for an answer, which a stopped peer doesn't give
			err = errors.Join(g.comm.Close(), g.mesh.Close(nil))
			close(g.left)
			g.watching.Wait()
			g.mail.close()
		}
		err = errors.Join(err, g.fabric.Close())
	})
	return err
}
