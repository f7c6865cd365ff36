package worker

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/shm"
	"github.com/gorun-ml/gorun/collective/transport/tcp"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/linkmon"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Network configures how ranks communicate. It must be the same on all ranks. The zero value follows gorun's flags
// and suits most training programs.
type Network struct {
	// Transport is one of Transports. If empty, the value of gorun --transport is used or, without the launcher,
	// $GORUN_TRANSPORT.
	Transport string
	// Algorithm forces one all-reduce algorithm for all sizes, by the name that gorun topology shows. It also
	// applies between ranks that share memory and between GPUs. If empty, $GORUN_ALGORITHM is used. If that is
	// unset, the algorithm is chosen from the message size and the communication costs.
	Algorithm string
	// Deterministic chooses algorithms and bucket sizes from the layout of the ranks alone, ignoring measured
	// costs.
	Deterministic bool
	// Encrypt encrypts traffic between hosts, like gorun --encrypt.
	Encrypt bool
	// Measure measures communication costs again instead of using the cached results of an earlier job.
	Measure bool
}

// The values of Network.Transport.
const (
	TransportAuto = "auto" // shared memory within a host, if available
	TransportShm  = "shm"  // shared memory within a host, or fail
	TransportTCP  = "tcp"  // never shared memory
)

// sharedMemory names the algorithm for ranks that all share memory. It sends no messages, so package topology does
// not list it.
const sharedMemory = "shared"

// Transports lists the values of Network.Transport.
func Transports() []string { return []string{TransportAuto, TransportShm, TransportTCP} }

// over merges n with env, the settings from environment variables. The transport of env applies if n has none.
// Deterministic and Encrypt are set if either of the two sets them.
func (n Network) over(env Network) Network {
	if n.Transport == "" {
		n.Transport = env.Transport
	}
	if n.Transport == "" {
		n.Transport = TransportAuto
	}
	n.Deterministic = n.Deterministic || env.Deterministic
	n.Encrypt = n.Encrypt || env.Encrypt
	return n
}

// Check returns an error if the transport or the algorithm is unknown.
func (n Network) Check() error {
	if n.Transport != "" && !slices.Contains(Transports(), n.Transport) {
		return fmt.Errorf("transport %q: want one of %s", n.Transport, strings.Join(Transports(), ", "))
	}
	if n.Algorithm != "" && n.Algorithm != sharedMemory {
		if _, err := topology.Find(topology.AllReduce, n.Algorithm); err != nil {
			return errors.New(strings.TrimPrefix(err.Error(), "topology: "))
		}
	}
	return nil
}

// networkFromEnvironment reads the network settings from environment variables.
func networkFromEnvironment(lookup func(string) (string, bool)) (Network, error) {
	var n Network
	n.Transport, _ = lookup("GORUN_TRANSPORT")
	if err := n.Check(); err != nil {
		return Network{}, fmt.Errorf("GORUN_TRANSPORT: %w", err)
	}
	n.Algorithm, _ = lookup("GORUN_ALGORITHM")
	if err := n.Check(); err != nil {
		return Network{}, fmt.Errorf("GORUN_ALGORITHM: %w", err)
	}
	for name, on := range map[string]*bool{"GORUN_DETERMINISTIC": &n.Deterministic, "GORUN_ENCRYPT": &n.Encrypt} {
		if v, _ := lookup(name); v != "" {
			var err error
			if *on, err = strconv.ParseBool(v); err != nil {
				return Network{}, fmt.Errorf("%s=%q: want true or false", name, v)
			}
		}
	}
	return n, nil
}

// connect configures communication before this process publishes its address. It adds the shared-memory transport
// even on a rank that is restricted to TCP, because that transport is how the rank tells its peers about the
// restriction.
func (p *process) connect(n Network) error {
	if err := n.Check(); err != nil {
		return BadInput(err)
	}
	was := p.network
	p.network = n.over(p.network)
	p.network.Algorithm = cmp.Or(n.Algorithm, p.algorithm)
	if p.phases.at > 0 {
		if p.network.Transport != was.Transport || p.network.Encrypt != was.Encrypt {
			return BadInput(errors.New("worker.State: Network: Transport and Encrypt can't change after the first Run: set them there"))
		}
		return nil
	}
	inner, ok := p.fabric.(*tcp.Fabric)
	if !ok {
		return nil
	}
	if p.network.Encrypt {
		inner.Encrypt()
	}
	fabric, err := shm.New(inner, shm.Config{
		Require: p.network.Transport == TransportShm, Forbid: p.network.Transport == TransportTCP,
	})
	if err != nil {
		return BadInput(fmt.Errorf("transport %s: %w: transport auto works without shared memory", p.network.Transport, err))
	}
	p.fabric = fabric
	return nil
}

// sharing returns the ranks that share memory with this rank, including itself.
func sharing(mesh transport.Mesh, rank int) []int {
	if w, ok := mesh.(transport.Window); ok {
		return w.Sharing()
	}
	return []int{rank}
}

// apart returns a rank on this host that does not share memory with this rank, or -1.
func apart(mesh transport.Mesh, members []rendezvous.Member, rank int) int {
	shared := sharing(mesh, rank)
	return slices.IndexFunc(members, func(m rendezvous.Member) bool {
		return m.Host == members[rank].Host && !slices.ContainsFunc(shared, func(r int) bool { return members[r].ID == m.ID })
	})
}

// whyApart returns the reason that the ranks on this host cannot share memory in mesh.
func whyApart(mesh transport.Mesh) string {
	if m, ok := mesh.(interface {
		Shared() (ok bool, why string)
	}); ok {
		_, why := m.Shared()
		return why
	}
	return "not on this system"
}

// satisfied returns an error if n explicitly requests a shared-memory transport or algorithm that the ranks'
// connections (mesh) cannot provide.
func (n Network) satisfied(mesh transport.Mesh, members []rendezvous.Member, rank int) error {
	if n.Transport == TransportShm {
		if r := apart(mesh, members, rank); r >= 0 {
			return BadInput(fmt.Errorf("ranks %d and %d can't share memory on %s: use --transport auto to fall back to TCP", rank, r, members[rank].Host))
		}
	}
	if n.Algorithm == sharedMemory && len(sharing(mesh, rank)) < len(members) {
		return BadInput(fmt.Errorf("algorithm %s: not all %d ranks share memory: they need one host and --transport auto or shm", n.Algorithm, len(members)))
	}
	return nil
}

// An interconnect holds a generation's transport and its cost model, and watches the links between hosts.
type interconnect struct {
	*rankGroup
	p     *process
	st    *State
	mesh  transport.Mesh
	links topology.Links
	watch *linkmon.Watch // nil on one host

	reducedElsewhere int64 // Outcome.ReducedBytes of the last step
}

// reportAlgorithm logs a message if some or all gradients are not summed by the all-reduce algorithm that the user
// requested. It does so once per call of Run.
func (n *interconnect) reportAlgorithm() {
	used, asked := n.p.network.Algorithm, n.p.algorithm
	if used == "" || n.size == 1 || n.st.inherited {
		return
	}
	if asked != "" && asked != used {
		n.log("warning: algorithm %s is not used, because the program sets Network.Algorithm to %s", asked, used)
	}
	if n.st.Model != nil && (len(n.st.tables) > 0 || len(sparseParams(n.st.Model)) > 0) {
		n.log("note: algorithm %s sums the dense gradients only; sparse gradients are exchanged as rows", used)
	}
}

// Transport returns the transport that this rank uses: "shm", "tcp", "shm+tcp" if it uses both, or "none" for a
// single rank.
func (s *Session) Transport() string { return transportName(s.net.mesh, s.rank, s.size) }

func transportName(mesh transport.Mesh, rank, size int) string {
	switch n := len(sharing(mesh, rank)); {
	case size == 1:
		return "none"
	case n == size:
		return TransportShm
	case n > 1:
		return TransportShm + "+" + TransportTCP
	}
	return TransportTCP
}

// Links returns the cost model for communication between the session's ranks. It is the same on all ranks, and
// determines the choice of algorithms and bucket sizes.
func (s *Session) Links() topology.Links { return s.net.links }

// linksOf describes this rank's connections in a generation to the link monitor.
func (p *process) linksOf(mesh transport.Mesh, gen rendezvous.Generation, rank int) linkmon.Generation {
	return linkmon.Generation{Mesh: mesh, World: world(gen), Members: gen.Members, Rank: rank, First: gen.ID == 1}
}

// costs returns the communication cost model for a generation. It is collective.
func (p *process) costs(mesh transport.Mesh, gen rendezvous.Generation, rank int) (topology.Links, error) {
	over := transportName(mesh, rank, len(gen.Members))
	if p.network.Encrypt {
		over += ", encrypted"
	}
	return p.links.Costs(p.linksOf(mesh, gen, rank), linkmon.Options{
		Transport: over, Cache: p.cache, Cores: p.cores, Deterministic: p.network.Deterministic, Measure: p.network.Measure,
	})
}

// watchLinks starts monitoring the links between hosts, and reports slow links at job start. It is collective.
func (n *interconnect) watchLinks() error {
	n.watch = n.p.links.Watch(n.p.linksOf(n.mesh, n.gen, n.rank), linkmon.WatchOptions{
		Predict: n.predictSums, Log: n.log, Replan: n.p.elastic && n.p.cache != "" && !n.p.network.Deterministic,
	})
	if n.watch == nil || n.gen.ID > 1 || len(n.links.Pairs) == 0 {
		return nil
	}
	_, err := n.watch.Measure() // the costs were just measured, so ignore changes
	return err
}

// predictSums returns the expected time of a step's all-reduces.
func (n *interconnect) predictSums() time.Duration {
	return topology.Select(n.comm.World(), topology.Collective{Kind: topology.AllReduce}, n.reducedBytes(), n.links).Time
}

// checkLinks measures the bandwidth between hosts. It runs between two steps. If a link has changed speed and the
// collective algorithms were chosen from measured costs, checkLinks marks those costs as outdated. leaveIfDue
// then ends the session after the loop body. It is collective.
func (n *interconnect) checkLinks() error {
	n.doing.Set(steptime.Waits)
	defer n.doing.Set(steptime.Works)
	changed, err := n.watch.Measure()
	if changed {
		n.p.links.Invalidate()
	}
	return err
}

// reducedBytes returns the number of bytes that a step all-reduces. With a model, this is the size of its
// gradients. Without one, it is the total of the last step's all-reduces that are still in the communicator's log
// of recent operations (Comm.Flight), plus Outcome.ReducedBytes.
func (n *interconnect) reducedBytes() (bytes int64) {
	if n.st.Model != nil {
		return int64(bucketBytes(n.st))
	}
	for _, op := range n.comm.Flight() {
		if op.Step == n.st.step && op.Operation == topology.AllReduce.String() {
			bytes += op.Bytes
		}
	}
	return bytes + n.reducedElsewhere
}

// describeSetup describes this rank's host, CPUs and network for a benchmark report. It is called after the last step.
func (n *interconnect) describeSetup() *control.Setup {
	setup := &control.Setup{
		Host: n.p.self.Host, Cores: n.p.cores, Machine: machineID(), MachineCores: runtime.NumCPU(),
		Algorithm: cmp.Or(n.p.network.Algorithm, control.AlgorithmAuto), Bytes: n.reducedBytes(),
	}
	if len(n.comm.World().ByHost()) > 1 {
		setup.LatencySeconds, setup.GBps = n.links.Remote.Latency.Seconds(), cmp.Or(n.links.NICGBps, n.links.Remote.GBps)
	}
	return setup
}
