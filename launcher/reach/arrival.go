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
	"github.com/gorun-ml/gorun/internal/pinned"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Arrival is how hosts are reached that a platform has started by itself, each with the same command.
// Node 0 launches. The others dial it, and their connection stands in for ssh's:
//
//	node i                          node 0
//	hello ────────────────────────► welcome, busy or refused
//	starts a job agent ◄─────────── start, with the letter   ┐
//	ready ────────────────────────►                          │ as often as
//	ends it ◄────────────────────── stop                     │ the job wants
//	ended ────────────────────────►                          ┘
//	exits ◄──────────────────────── over, with the job's status
type Arrival struct {
	Nodes   platform.Nodes
	Key     []byte   // from platform.ReadKey
	Command []string // the program and its arguments, which nodes have in common
	Version string   // of gorun, likewise
	Cores   int      // of this node, or the ranks that it asks for
	Setup   string   // its working directory and flags for ranks; those of node 0 apply to all

	Say, Warn func(line string)
}

const (
	arrivalProtocol = "gorun-nodes-1"

	messageBytes = 128 << 10 // a letter, in base64
	talkWithin   = 10 * time.Second
	sayFirst     = 2 * time.Second // of a wait, until it says whom it is for
	sayEvery     = 30 * time.Second
)

// keepAlive breaks a connection in four seconds whose other end is gone without a word.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3}

// NodeName is what a job calls a node, whichever address it has.
func NodeName(index int) string { return "node-" + strconv.Itoa(index) }

// The kinds of messages.
const (
	kindHello   = "hello"
	kindWelcome = "welcome"
	kindBusy    = "busy" // another has the node's number, and may be about to go
	kindRefused = "refused"
	kindStart   = "start"
	kindReady   = "ready"
	kindStop    = "stop"
	kindEnded   = "ended"
	kindLeaving = "leaving" // the node takes no further agent
	kindOver    = "over"
)

// message is a line of JSON between two nodes.
type message struct {
	Kind   string `json:"kind"`
	Hello  hello  `json:"hello,omitzero"`
	Letter []byte `json:"letter,omitempty"`
	Status int    `json:"status,omitempty"`
	Text   string `json:"text,omitempty"`
}

// hello is who a node is.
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

// refuses says why node 0, which is own, doesn't take another; nil if it does.
func (own hello) refuses(h hello) *words.Refusal {
	status, why := control.StatusDisagree, ""
	switch {
	case h.Job != own.Job:
		why = fmt.Sprintf("it belongs to job %.200q, and node-0 to job %q: give each job a name or a port of its own", h.Job, own.Job)
	case h.Nodes != own.Nodes:
		why = fmt.Sprintf("its job has %d nodes, and that of node-0 has %d: give each job a name of its own", h.Nodes, own.Nodes)
	case h.Command != own.Command:
		why = "it has another program or other arguments than node-0: start all nodes alike, and give each job a name of its own"
	case h.Version != own.Version:
		why = fmt.Sprintf("it has %.200s, and node-0 has %s: start all nodes from one image", h.Version, own.Version)
	case h.Node < 1 || h.Node >= own.Nodes || h.Cores < 1:
		status, why = control.StatusUsage, fmt.Sprintf("want a node from 1 to %d, with a core", own.Nodes-1)
	default:
		return nil
	}
	return &words.Refusal{Status: status, Text: words.Line(why)}
}

// otherKey is why a node is refused that can't prove the key.
const otherKey = "it holds another key than node-0, or only one of them has a key: give all nodes the same GORUN_KEY_FILE"

// link is a connection between two nodes. One goroutine receives; any may send.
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

// send closes a link on which a message can't be sent, so that who receives notices.
func (l *link) send(m message) {
	l.sending.Lock()
	defer l.sending.Unlock()
	if l.SetWriteDeadline(time.Now().Add(talkWithin)) != nil || json.NewEncoder(l.Conn).Encode(m) != nil {
		_ = l.Close() // it is broken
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

// first is the message that a link begins with, for which nobody waits long.
func (l *link) first() (message, error) {
	late := time.AfterFunc(talkWithin, func() { _ = l.Close() }) // receive tells
	defer late.Stop()
	return l.receive()
}
