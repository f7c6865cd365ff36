// Package group (implementation detail) provides collectives for processes that do their own rendezvous, as those of
// torch.distributed do. Each process opens a listener, shares its address with the other processes, and joins them.
package group

import (
	"cmp"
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

// protocol is the protocol version, which must match on all processes.
const protocol = "gorun/python/2"

// Config configures one process's membership in a group.
type Config struct {
	Secret    [32]byte // known to all members of the group, and nobody else
	Bind      string   // an address that the other processes can reach
	Transport string   // "tcp" disables shared memory, "shm" requires it; otherwise it is used where possible
	Encrypt   bool     // encrypt traffic between hosts
	// Algorithm is the all-reduce algorithm for all sizes: a name from package topology, or "shared". If it is
	// empty, the algorithm is chosen by size.
	Algorithm string
	// Usual skips measuring the network. Collective algorithms are then chosen from default communication costs,
	// which depend only on how the processes are placed on hosts.
	Usual bool
	// Patience is the timeout for joining and for each operation.
	Patience time.Duration
}

// A Peer holds the connection information of a group member.
type Peer struct {
	Host string `json:"host"` // processes with the same Host can share memory
	Addr string `json:"addr"`
	// HasSecret is set if the process authenticates with the job's secret. It must be the same for all members.
	HasSecret bool `json:"has_secret,omitempty"`
}

// A Group is one process's endpoint of a process group. Its operations must be called by one goroutine at a time,
// and in the same order on all processes.
type Group struct {
	c        Config
	peer     Peer
	fabric   *shm.Fabric
	mesh     transport.Mesh
	comm     *collective.Comm
	messages *mailbox
	end      sync.Once

	life *lifetime  // a pointer, so that Group stays comparable
	mu   sync.Mutex // guards mesh against Abort

	joined   time.Time
	begun    atomic.Int64 // start of the current operation, relative to joined; 0 for none
	timeout  atomic.Int64 // a time.Duration
	ticker   *time.Ticker
	left     chan struct{}
	watching sync.WaitGroup
}

// A lifetime is canceled by Abort, which ends a Join and closes the mesh.
type lifetime struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// Open creates this process's endpoint of a group and starts listening for the other processes. Share [Group.Peer]
// with them, and then call [Group.Join].
func Open(c Config) (*Group, error) {
	inner, err := tcp.Listen(tcp.Config{
		Listen: net.JoinHostPort(c.Bind, "0"), Job: "group", Secret: c.Secret, Version: protocol, Encrypt: c.Encrypt, CRC32C: kernels.CRC32C,
		Silence: min(max(c.Patience, time.Minute), time.Hour), // a group can't reconnect, so it waits out an outage
	})
	if err != nil {
		return nil, err
	}
	fabric, err := shm.New(inner, shm.Config{Require: c.Transport == "shm", Forbid: c.Transport == "tcp"})
	if err != nil {
		return nil, errors.Join(err, inner.Close())
	}
	machine, _ := os.Hostname() // without a host name, the address is used
	g := &Group{c: c, fabric: fabric, peer: Peer{Host: transport.HostName(machine, c.Bind), Addr: fabric.Addr()}}
	ctx, cancel := context.WithCancelCause(context.Background())
	g.life = &lifetime{ctx, cancel}
	return g, nil
}

// Peer returns the connection information to share with the other processes.
func (g *Group) Peer() Peer { return g.peer }

// Join connects to the other processes. This process is peers[rank]. All processes must call Join concurrently.
func (g *Group) Join(rank int, peers []Peer) error {
	if rank < 0 || rank >= len(peers) || peers[rank] != g.peer {
		return fmt.Errorf("this process is not in the list of %d peers at index %d", len(peers), rank)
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
	late := time.AfterFunc(g.c.Patience, func() { g.life.cancel(fmt.Errorf("not all ranks joined within %v", g.c.Patience)) })
	mesh, err := g.fabric.Mesh(g.life.ctx, 1, rank, all)
	late.Stop()
	if err != nil {
		return fmt.Errorf("connecting %d ranks: %w", len(peers), err)
	}
	links, err := g.costs(mesh, w, rank)
	if err == nil {
		err = checkAlgorithm(g.c.Algorithm, mesh, len(peers))
	}
	g.mu.Lock()
	g.mesh = mesh
	g.mu.Unlock()
	if err = cmp.Or(context.Cause(g.life.ctx), err); err != nil {
		return errors.Join(err, mesh.Close(err))
	}
	g.joined, g.left = time.Now(), make(chan struct{})
	g.comm = collective.New(mesh, w, rank, collective.Options{Lanes: 1, Algorithm: g.c.Algorithm, Links: &links})
	g.messages, g.ticker = newMailbox(mesh, rank, len(peers)), time.NewTicker(time.Hour)
	g.SetPatience(g.c.Patience)
	g.watching.Go(g.watch)
	return nil
}

// checkAlgorithm returns an error if name is not a known all-reduce algorithm, or if it is "shared" and not all
// size ranks of mesh share memory. An empty name is valid.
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

// costs returns the communication cost model from which collective algorithms are chosen. If the group spans
// several hosts and Config.Usual is not set, it measures the costs, which takes a few milliseconds.
func (g *Group) costs(mesh transport.Mesh, w topology.World, rank int) (topology.Links, error) {
	if g.c.Usual || len(w.ByHost()) == 1 {
		return probe.Usual(w), nil
	}
	links, err := probe.Measure(mesh, w, rank, runtime.NumCPU())
	if err != nil {
		return links, err
	}
	shared, err := probe.Tell(mesh, rank, w.Size(), probe.Encode(links))
	if err != nil {
		return links, err
	}
	return probe.Decode(shared)
}

// Near returns the number of group members on this host.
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

// Abort makes all operations and messages fail with cause, on all ranks. It also makes a Join fail, whether it is in
// progress or comes later. Any goroutine may call it at any time. The group must still be closed.
func (g *Group) Abort(cause error) {
	g.life.cancel(cause)
	g.mu.Lock()
	mesh := g.mesh
	g.mu.Unlock()
	if mesh != nil {
		_ = mesh.Close(cause) // the operations report it
	}
}

// Close leaves the group. Pending messages fail.
func (g *Group) Close() (err error) {
	g.end.Do(func() {
		if g.comm != nil {
			g.begin() // apply the timeout: leaving waits for a reply, which a stopped peer never sends
			err = errors.Join(g.comm.Close(), g.mesh.Close(nil))
			close(g.left)
			g.watching.Wait()
			g.messages.close()
		}
		err = errors.Join(err, g.fabric.Close())
	})
	return err
}
