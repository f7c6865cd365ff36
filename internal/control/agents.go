package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/sys/checksum"
)

// An AgentOrder is a command from the launcher to the agent on one host. Each order requests one action.
type AgentOrder struct {
	Seq    uint64       `json:"seq"` // sequence number; starts at 1 and has no gaps
	Start  *StartOrder  `json:"start,omitempty"`
	Signal *SignalOrder `json:"signal,omitempty"`
	Label  *LabelOrder  `json:"label,omitempty"`
	End    bool         `json:"end,omitempty"`    // stop all rank processes, then the agent
	Past   []Event      `json:"past,omitempty"`   // with End: the job's events, for later queries on that host
	Pause  bool         `json:"pause,omitempty"`  // suspend all rank processes; the launcher is about to suspend too
	Resume bool         `json:"resume,omitempty"` // resume the suspended processes
	// EndWarm ends the agent's warm processes (see StartOrder.Warm).
	EndWarm bool `json:"end_warm,omitempty"`
	// Received confirms that the launcher has all files that the agent sent, so the agent may delete them.
	Received bool `json:"received,omitempty"`
	// Keep tells the host to run a coordinator replica for the job. The launcher defines the payload.
	Keep json.RawMessage `json:"keep,omitempty"`
}

// A StartOrder tells a host's agent to start a worker process, which the launcher may later assign a rank.
type StartOrder struct {
	Member string `json:"member"`
	Rank   int    `json:"rank"` // rank used to label the process's output
	Task   string `json:"task"` // digest of the Task, which agents fetch
	Env    []byte `json:"env"`  // per-rank environment variables, NUL-separated, added to the task's
	// Warm asks for a warm process, which has imported the script's libraries, for the next start of this rank.
	Warm bool `json:"warm,omitempty"`
}

// A SignalOrder tells an agent to send a signal to a worker's process group.
type SignalOrder struct {
	Member string `json:"member"`
	Signal int    `json:"signal"`
}

// A LabelOrder sets the rank number that labels a worker process's output.
type LabelOrder struct {
	Member string `json:"member"`
	Rank   int    `json:"rank"`
}

// AgentNews is a message from the agent on one host to the launcher. At most one of its pointer fields is set.
type AgentNews struct {
	Host       string           `json:"host"`
	Hello      *AgentHello      `json:"hello,omitempty"`
	Fetching   *AgentFetching   `json:"fetching,omitempty"`
	Started    *AgentStarted    `json:"started,omitempty"`
	Launched   *AgentLaunched   `json:"launched,omitempty"`
	NotStarted *AgentNotStarted `json:"not_started,omitempty"`
	Exited     *AgentExited     `json:"exited,omitempty"`
	Drained    *AgentDrained    `json:"drained,omitempty"`
	Frozen     *AgentFrozen     `json:"frozen,omitempty"`
	Output     *AgentOutput     `json:"output,omitempty"`
	Folder     *AgentFolder     `json:"folder,omitempty"`
	File       *FilePiece       `json:"file,omitempty"`
	Signalled  int              `json:"signalled,omitempty"` // number of a signal that the agent received
	Kept       bool             `json:"kept,omitempty"`      // the host runs a coordinator replica for the job
	Refused    string           `json:"refused,omitempty"`   // why the host cannot run a coordinator replica
	Leaves     bool             `json:"leaves,omitempty"`    // the host is about to shut down
	Notice     string           `json:"notice,omitempty"`    // with Leaves: the cloud provider's termination notice
	Paused     bool             `json:"paused,omitempty"`    // the host's rank processes are suspended
}

// AgentHello is the first message that a job agent sends to the launcher. It describes the agent's host.
type AgentHello struct {
	PID   int     `json:"pid"`
	Addr  string  `json:"addr"`  // IP address that the host's ranks listen on
	Ports []int   `json:"ports"` // recently free ports, for ranks that run their own rendezvous
	Cores int     `json:"cores"`
	Now   float64 `json:"now"` // Unix seconds
	// Host is the agent's host name, and Slots is the number of ranks that it can run. Both are set if the agent
	// was started to join a running job.
	Host  string `json:"host,omitempty"`
	Slots int    `json:"slots,omitempty"`
	// Keeper is true if the agent also runs one of the job's coordinator replicas. The replica is reachable at
	// Addr.
	Keeper bool `json:"keeper,omitempty"`
	// Machine is a machine ID. It lets the launcher detect that two host names that it reached over SSH are the
	// same machine.
	Machine string `json:"machine,omitempty"`
	// Access is set if the agent was asked to inspect the checkpoint directory and runs as a different user than
	// the launcher.
	Access FolderAccess `json:"access,omitzero"`
	// RankPorts is the first of a range of recently free ports, for programs in which every rank listens.
	RankPorts int `json:"rank_ports,omitempty"`
}

// FolderAccess reports what access a host's agent has to the job's checkpoint directory, when the agent runs as a
// different user than the job's owner.
type FolderAccess struct {
	User   string `json:"user"`             // user that the agent and its ranks run as
	UID    int    `json:"uid"`              // ID of User
	Owner  int    `json:"owner"`            // user ID of the job's owner, as this host's file system shows it
	Hidden bool   `json:"hidden,omitempty"` // the agent cannot access the directory
	Writes bool   `json:"writes,omitempty"` // the agent can create files in the directory
	Closed string `json:"closed,omitempty"` // a checkpoint in the directory that the agent cannot read
}

// AgentFetching reports the progress of a slow download of the job's files.
type AgentFetching struct {
	Member string `json:"member"` // the worker process that needs them; "" for a coordinator replica
	Line   string `json:"line"`
}

// AgentStarted reports that an agent has started a worker process.
type AgentStarted struct {
	Member string `json:"member"`
	PID    int    `json:"pid"`
}

// AgentLaunched reports whether a rank that was started with StartOrder.Warm took over a warm process.
type AgentLaunched struct {
	Member string `json:"member"`
	Warm   bool   `json:"warm,omitempty"`
}

// AgentNotStarted reports why an agent could not start a worker process.
type AgentNotStarted struct {
	Member string `json:"member"`
	Error  string `json:"error"`
}

// AgentExited reports how a worker process exited.
type AgentExited struct {
	Member string `json:"member"`
	Status int    `json:"status"`
	Signal int    `json:"signal,omitempty"`
	// Starved is true if the kernel's OOM killer killed the process. Limit is the memory limit of its cgroup in
	// bytes, or 0 if there is none.
	Starved bool  `json:"starved,omitempty"`
	Limit   int64 `json:"limit,omitempty"`
	// LostPeer is true if the last exception that the process printed was caused by the failure or absence of
	// another rank.
	LostPeer bool `json:"lost_peer,omitempty"`
}

// AgentFrozen reports that a worker process or one of its descendants was stopped by a signal. PID is the stopped
// process, or 0 once all are running again.
type AgentFrozen struct {
	Member string `json:"member"`
	PID    int    `json:"pid"`
}

// AgentDrained reports that all output of an exited worker process has been read. It is the last message about the
// process, and carries the tail of its standard error.
type AgentDrained struct {
	Member string   `json:"member"`
	Lines  []string `json:"lines,omitempty"`
	Panic  string   `json:"panic,omitempty"`
	Raised string   `json:"raised,omitempty"`
}

// AgentOutput holds output lines of a rank, both as the rank wrote them and as they are displayed.
type AgentOutput struct {
	Rank  int    `json:"rank"`
	Error bool   `json:"error,omitempty"` // standard error
	Raw   []byte `json:"raw"`
	Shown []byte `json:"shown"`
}

type ordersRequest struct {
	Host  string `json:"host"`
	After uint64 `json:"after"`
}

type ordersReply struct {
	Orders []AgentOrder `json:"orders"`
	Error  string       `json:"error,omitempty"` // why the request failed
}

type fileRequest struct {
	Digest string `json:"digest"`
	Offset int64  `json:"offset"`
	Bytes  int    `json:"bytes,omitempty"` // maximum size of the piece; 0 for fileBytes
}

// The response to a request for a piece of a file (fileRequest) starts with one of these bytes, which says what the
// rest of the response holds.
const (
	fileData  = 'd' // the next bytes of the file
	fileLast  = 'l' // the final bytes of the file
	fileError = 'e' // an error message
)

// fileBytes is the maximum number of file bytes in one message.
const fileBytes = 768 << 10

// Agents is the launcher's endpoint for communicating with a job's agents on other hosts. It queues orders for
// them, receives their messages and serves files to them.
type Agents struct {
	hub        *Hub
	deliver    func(AgentNews) error
	newsSeqs   lastSeqs // deduplicates messages; like outputSeqs, used only by the subjectNews loop
	outputSeqs lastSeqs // deduplicates output, which every hub of a job processes

	mu     sync.Mutex
	queues map[string]*orderQueue
	files  map[string]content // by digest
}

// An orderQueue holds the orders for one host that its agent has not yet acknowledged.
type orderQueue struct {
	seq     uint64
	waiting []AgentOrder
	more    chan struct{} // closed when an order is added
}

// ServeAgents starts serving agents. It calls the callback tell for each agent message, including those with rank
// output. Calls are made one at a time, in each agent's send order. If the callback blocks, only agents are
// delayed. Its errors have the same meaning as those of a [Handler] method.
func (h *Hub) ServeAgents(tell func(AgentNews) error) (*Agents, error) {
	a := &Agents{hub: h, deliver: tell, newsSeqs: make(lastSeqs), outputSeqs: make(lastSeqs), queues: map[string]*orderQueue{}, files: map[string]content{}}
	err := errors.Join(h.serve(subjectOrders, a.orders), h.serve(subjectFile, a.file), h.serve(subjectNews, a.news))
	if err == nil {
		err = h.nc.FlushTimeout(5 * time.Second)
	}
	if err != nil {
		return nil, fmt.Errorf("control: serving agents: %w", err)
	}
	return a, nil
}

func (a *Agents) queue(host string) *orderQueue {
	q := a.queues[host]
	if q == nil {
		q = &orderQueue{more: make(chan struct{})}
		a.queues[host] = q
	}
	return q
}

// Order queues an order for the agent on host and returns without waiting. Orders are delivered in sequence and
// retained across reconnects until the agent has received them.
func (a *Agents) Order(host string, o AgentOrder) {
	a.mu.Lock()
	defer a.mu.Unlock()
	q := a.queue(host)
	q.seq++
	o.Seq = q.seq
	q.waiting = append(q.waiting, o)
	close(q.more)
	q.more = make(chan struct{})
}

// Offer makes a file available for agents to fetch, and returns the digest that identifies it.
func (a *Agents) Offer(path string) (sum string, err error) {
	if sum, err = checksum.File(path); err != nil {
		return "", err
	}
	a.mu.Lock()
	a.files[sum] = content{path: path}
	a.mu.Unlock()
	return sum, nil
}

// next discards the host's orders up to sequence number after, which its agent has received. It returns the next
// pending orders and a channel that is closed when another order is added.
func (a *Agents) next(host string, after uint64) (waiting []AgentOrder, more <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	q := a.queue(host)
	for len(q.waiting) > 0 && q.waiting[0].Seq <= after {
		q.waiting = q.waiting[1:]
	}
	return append([]AgentOrder(nil), q.waiting[:min(len(q.waiting), 8)]...), q.more
}

// orders handles an agent's long poll. It responds as soon as there are newer orders, or with an empty list when
// the poll times out.
func (a *Agents) orders(m *nats.Msg) {
	if a.hub.role() == Absent {
		return
	}
	q, err := decode[ordersRequest](m.Data)
	if err != nil {
		return // the agent will retry
	}
	select {
	case a.hub.watchers <- struct{}{}:
	default:
		return
	}
	a.hub.joined.Go(func() {
		defer func() { <-a.hub.watchers }()
		ctx, cancel := context.WithTimeout(a.hub.ctx, a.hub.poll)
		defer cancel()
		for {
			waiting, more := a.next(q.Host, q.After)
			if len(waiting) > 0 {
				a.hub.respond(m, ordersReply{Orders: waiting})
				return
			}
			select {
			case <-more:
			case <-ctx.Done():
				a.hub.respond(m, ordersReply{})
				return
			}
		}
	})
}

// news passes a message from an agent to the ServeAgents callback exactly once. If the job has several coordinator
// replicas, all of them pass on rank output, but only the leader passes on other messages.
func (a *Agents) news(m *nats.Msg) {
	l, err := decode[envelope](m.Data)
	var n AgentNews
	if err == nil {
		n, err = decode[AgentNews](l.Body)
	}
	if err == nil && n.Output != nil {
		err = a.outputSeqs.once(l, func() error { return a.deliver(n) })
	}
	if !a.hub.leads(m) {
		return
	}
	if err == nil && n.Output == nil {
		err = a.newsSeqs.once(l, func() error { return a.deliver(n) })
	}
	if !errors.Is(err, ErrElsewhere) {
		a.hub.answer(m, replyError(err))
	}
}

// file handles an agent's request for the next piece of a file that Offer has published.
func (a *Agents) file(m *nats.Msg) {
	if a.hub.role() != Leads {
		return // only the leader responds, so that the data is sent once
	}
	q, err := decode[fileRequest](m.Data)
	a.mu.Lock()
	file, offered := a.files[q.Digest]
	a.mu.Unlock()
	if err == nil && !offered {
		err = errors.New("no such file was offered")
	}
	answerPiece(m, file, q, err)
}

// News delivers an agent's message to the launcher exactly once. If the launcher is not consuming output, News
// blocks until ctx is done or the launcher is gone.
func (c *Client) News(ctx context.Context, n AgentNews) error { return c.post(ctx, subjectNews, n) }

// Orders blocks until host has orders with a sequence number greater than after, and returns them. It retries
// across reconnects until ctx is done or the launcher is gone.
func (c *Client) Orders(ctx context.Context, host string, after uint64) ([]AgentOrder, error) {
	body, err := encode(ordersRequest{Host: host, After: after})
	if err != nil {
		return nil, err
	}
	for {
		data, err := c.ask(ctx, subjectOrders, body, pollFor+responseTimeout)
		if err != nil {
			return nil, fmt.Errorf("waiting for orders: %w", err)
		}
		r, err := decode[ordersReply](data)
		if err != nil {
			return nil, fmt.Errorf("control: orders from the launcher: %w", err)
		}
		if r.Error != "" {
			return nil, fmt.Errorf("control: orders from the launcher: %s", r.Error)
		}
		if len(r.Orders) > 0 {
			return r.Orders, nil
		}
	}
}
