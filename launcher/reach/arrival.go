package reach

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/pinned"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Arrival configures the rendezvous of nodes that a platform has started, each with the same command. Node 0 is the
// launcher. The other nodes connect to it, and that connection takes the place of ssh:
//
//	node i                          node 0
//	hello ────────────────────────► welcome, busy or refused
//	starts a job agent ◄─────────── start, with its config   ┐
//	ready ────────────────────────►                          │ repeated as
//	stops it ◄───────────────────── stop                     │ needed
//	ended ────────────────────────►                          ┘
//	exits ◄──────────────────────── over, with the job's status
type Arrival struct {
	Nodes   platform.Nodes
	Key     []byte   // from platform.ReadKey
	Command []string // the program and its arguments; must be the same on all nodes
	Version string   // gorun version; must be the same on all nodes
	Cores   int      // this node's CPU cores, or the number of ranks that it requests
	Setup   string   // this node's working directory and rank flags; node 0's apply to all nodes

	Say, Warn func(line string)
}

const (
	arrivalProtocol = "gorun-nodes-1"

	messageBytes   = 128 << 10 // enough for an agent's configuration in base64
	messageTimeout = 10 * time.Second
	sayFirst       = 2 * time.Second // delay before the first progress line while waiting
	sayEvery       = 30 * time.Second
)

// NodeName returns the host name that a job uses for a node, regardless of the node's address.
func NodeName(index int) string { return "node-" + strconv.Itoa(index) }

// The kinds of messages.
const (
	kindHello   = "hello"
	kindWelcome = "welcome"
	kindBusy    = "busy" // another node has this index, but may be about to disconnect
	kindRefused = "refused"
	kindStart   = "start"
	kindReady   = "ready"
	kindStop    = "stop"
	kindEnded   = "ended"
	kindLeaving = "leaving" // the node accepts no more agents
	kindOver    = "over"
)

// A message is one line of JSON exchanged between two nodes.
type message struct {
	Kind   string `json:"kind"`
	Hello  hello  `json:"hello,omitzero"`
	Letter []byte `json:"letter,omitempty"`
	Status int    `json:"status,omitempty"`
	Text   string `json:"text,omitempty"`
}

// hello is the first message that a node sends to node 0. It identifies the node, its job, its command and its
// gorun version.
type hello struct {
	Job     string `json:"job"`
	Nodes   int    `json:"nodes"`
	Node    int    `json:"node"`
	Cores   int    `json:"cores"`
	Command string `json:"command"` // a digest, since arguments may be secrets
	Setup   string `json:"setup"`   // a digest too
	Version string `json:"version"`
}

func (a Arrival) ends() pinned.Ends { return pinned.New(a.Key, arrivalProtocol) }

func (a Arrival) hello() hello {
	return hello{
		Job: a.Nodes.Name(), Nodes: a.Nodes.Count, Node: a.Nodes.Index, Cores: a.Cores, Version: a.Version,
		Command: fmt.Sprintf("%x", sha256.Sum256([]byte(words.Quote(a.Command)))),
		Setup:   fmt.Sprintf("%x", sha256.Sum256([]byte(a.Setup))),
	}
}

// refuses compares h, the hello message of a connecting node, with node 0's own hello. It returns the reason to
// reject the node, or nil to accept it.
func (own hello) refuses(h hello) *words.Refusal {
	status, why := control.StatusDisagree, ""
	switch {
	case h.Job != own.Job:
		why = fmt.Sprintf("it belongs to job %.200q, and node-0 to job %q: give each job its own name or port", h.Job, own.Job)
	case h.Nodes != own.Nodes:
		why = fmt.Sprintf("its job has %d nodes, and node-0's job has %d: give each job its own name", h.Nodes, own.Nodes)
	case h.Command != own.Command:
		why = "its program or arguments differ from node-0's: start all nodes with the same command, and give each job its own name"
	case h.Version != own.Version:
		why = fmt.Sprintf("it has %.200s, and node-0 has %s: start all nodes from the same image", h.Version, own.Version)
	case h.Node < 1 || h.Node >= own.Nodes || h.Cores < 1:
		status, why = control.StatusUsage, fmt.Sprintf("want a node index from 1 to %d and at least one core", own.Nodes-1)
	default:
		return nil
	}
	return &words.Refusal{Status: status, Text: words.Line(why)}
}

// otherKey is the error text for a node whose key differs from node 0's, so that it fails authentication.
const otherKey = "its key differs from node-0's, or only one of them has a key: give all nodes the same GORUN_KEY_FILE"

// A link is a connection between two nodes. Only one goroutine may receive, but any may send.
type link struct {
	net.Conn
	lines   *bufio.Scanner
	sending sync.Mutex
}

func newLink(c net.Conn) *link {
	l := &link{Conn: c, lines: bufio.NewScanner(c)}
	l.lines.Buffer(nil, messageBytes)
	return l
}

// send sends m. On failure it closes the link, so that the receiving goroutine sees the error.
func (l *link) send(m message) {
	l.sending.Lock()
	defer l.sending.Unlock()
	if l.SetWriteDeadline(time.Now().Add(messageTimeout)) != nil || json.NewEncoder(l.Conn).Encode(m) != nil {
		_ = l.Close() // the link is already broken
	}
}

func (l *link) receive() (m message, err error) {
	if !l.lines.Scan() {
		if err = l.lines.Err(); err == nil {
			err = io.EOF
		}
		return m, err
	}
	err = json.Unmarshal(l.lines.Bytes(), &m)
	return m, err
}

// first receives the link's first message, with a timeout.
func (l *link) first() (message, error) {
	late := time.AfterFunc(messageTimeout, func() { _ = l.Close() }) // receive returns the error
	defer late.Stop()
	return l.receive()
}
