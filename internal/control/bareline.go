package control

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"time"
)

// Operations of the protocol for jobs without a launcher. Each rank exchanges newline-delimited JSON with rank 0
// over TCP. A response repeats the ID of its request.
const (
	opHello    = "hello"
	opRegister = "register"
	opWatch    = "watch"
	opFail     = "fail"
	opFinish   = "finish"
	opSaved    = "saved"
	opSay      = "say"
)

type bareRequest struct {
	ID   uint64          `json:"id"`
	Op   string          `json:"op"`
	Body json.RawMessage `json:"body,omitempty"`
}

type bareReply struct {
	ID uint64 `json:"id"`
	reply
	Welcome *welcome `json:"welcome,omitempty"`
}

// hello is the first request that a rank sends to rank 0 in a job without a launcher. It identifies the rank and
// its job.
type hello struct {
	Rank int    `json:"rank"`
	Size int    `json:"size"`
	Self string `json:"self"`          // random process ID, used to recognize a repeated hello
	Job  string `json:"job,omitempty"` // the platform's name for the job
}

// welcome is rank 0's response that admits a rank to a job without a launcher. It carries the job's secret, because
// there is no launcher to distribute it. Anyone who can reach rank 0's port can therefore join the job.
type welcome struct {
	Job    string            `json:"job"`
	Secret [SecretBytes]byte `json:"secret"`
}

// A lineConn reads and writes lines of limited length. Only one goroutine may read, but any may write.
type lineConn struct {
	net.Conn
	lines *bufio.Scanner

	mu sync.Mutex // held while writing
}

func newLineConn(c net.Conn) *lineConn {
	lines := bufio.NewScanner(c)
	lines.Buffer(make([]byte, 0, 4<<10), MaxMessage) // grows only as bytes arrive
	return &lineConn{Conn: c, lines: lines}
}

// read returns the next line, which is valid until the next call.
func (c *lineConn) read() ([]byte, error) {
	if c.lines.Scan() {
		return c.lines.Bytes(), nil
	}
	if err := c.lines.Err(); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("connection closed")
}

// write sends v as one line. It times out after two seconds if the peer is not reading.
func (c *lineConn) write(v any) error {
	data, err := encode(v)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.SetWriteDeadline(time.Now().Add(responseTimeout)); err != nil {
		return err
	}
	_, err = c.Write(append(data, '\n'))
	return err
}
