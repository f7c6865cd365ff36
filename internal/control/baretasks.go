package control

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/net/pinned"
	"github.com/gorun-ml/gorun/internal/net/retry"
)

// tasksProtocol is the protocol version for the tasks of a scheduler's job step.
const tasksProtocol = "gorun-tasks-1"

// nextPortAfter is the delay before a task of a Slurm job step adds the next candidate port to those on which it
// looks for the rendezvous. The first port is almost always correct, and the others may belong to unrelated
// programs.
const nextPortAfter = time.Second

// A StepTask describes one of the processes (tasks) that a cluster scheduler started together as a job step, as
// Slurm's srun does. Such processes have no gorun launcher, and find each other with [DialStep].
type StepTask struct {
	Step         string // the scheduler's name for the job step
	Index, Count int
	Command      string // tasks with equal commands form one job
	Host         string // host of the roll call, where the tasks rendezvous
	Ports        []int  // candidate ports; the roll call uses the first free one
	Listens      bool   // whether this task serves the roll call; true for exactly one task
	Key          []byte // key shared by all tasks
}

// A Seat is the rank assignment that one task of a scheduler's job step receives, once all tasks have connected
// (see [DialStep]).
type Seat struct {
	Rank int    `json:"rank"`
	Size int    `json:"size"`
	Jobs int    `json:"jobs"` // number of jobs that the step's tasks form
	Addr string `json:"addr"` // address of rank 0
}

// DialStep waits for all tasks of a job step, then forms a job with the tasks that run the same command. It returns
// a nil Bare if no other task runs that command.
func DialStep(ctx context.Context, t StepTask) (*Bare, Seat, error) {
	// The key includes the step's name, so that tasks of another step on the same port fail the handshake.
	key := sha256.Sum256(slices.Concat(t.Key, []byte(t.Step)))
	ends := pinned.New(key[:], tasksProtocol)
	if t.Listens {
		l, err := t.listen()
		if err != nil {
			return nil, Seat{}, err
		}
		defer holdRollCall(ctx, ends.Listen(l, nil), t.Count)()
		t.Ports = []int{l.Addr().(*net.TCPAddr).Port}
	}
	c, err := t.reach(ctx, ends)
	if err != nil {
		return nil, Seat{}, err
	}
	defer func() { _ = c.Close() }() // the response has been read or will never arrive
	// Any task may become a rank 0, so every task offers an address.
	own, err := net.Listen("tcp", net.JoinHostPort(c.LocalAddr().(*net.TCPAddr).IP.String(), "0"))
	if err != nil {
		return nil, Seat{}, err
	}
	seat, err := answerRollCall(ctx, c, presence{Task: t.Index, Command: t.Command, Addr: own.Addr().String()})
	var server *bareServer
	if err == nil && seat.Rank == 0 && seat.Size > 1 {
		server = serveBareOn(ends.Listen(own, nil), seat.Size, t.Step)
	} else {
		_ = own.Close() // no peer has connected
	}
	if err != nil || seat.Size == 1 {
		return nil, seat, err
	}
	b, err := joinBare(ctx, server, hello{Rank: seat.Rank, Size: seat.Size, Job: t.Step}, func(ctx context.Context) (net.Conn, error) {
		return dialPinned(ctx, ends, seat.Addr)
	})
	if err != nil {
		return nil, seat, fmt.Errorf("can't reach rank 0 at %s: %w", seat.Addr, err)
	}
	return b, seat, nil
}

// listen opens the port on which the tasks of the job step meet. It takes the first free port in t.Ports.
func (t StepTask) listen() (l net.Listener, err error) {
	for _, port := range t.Ports {
		if l, err = net.Listen("tcp", net.JoinHostPort(address.ToListen(t.Host), strconv.Itoa(port))); err == nil {
			return l, nil
		}
	}
	return nil, fmt.Errorf("%w: choose another port with GORUN_FIRST_NODE=%s:PORT", err, t.Host)
}

// reach connects to the task that serves the job step's rendezvous, retrying until ctx is done.
func (t StepTask) reach(ctx context.Context, ends pinned.Ends) (net.Conn, error) {
	host, began := address.Seen(ctx, t.Host, net.DefaultResolver.LookupNetIP, address.Outward), time.Now()
	var why error // error from the first port
	for try := 1; ; try++ {
		for i, port := range t.Ports[:min(len(t.Ports), 1+int(time.Since(began)/nextPortAfter))] {
			c, err := dialPinned(ctx, ends, net.JoinHostPort(host, strconv.Itoa(port)))
			if err == nil {
				return c, nil
			}
			if i == 0 && (why == nil || ctx.Err() == nil) {
				why = err
			}
		}
		if cause := retry.Sleep(ctx, backoff(try)); cause != nil {
			if errors.Is(why, pinned.ErrOther) {
				why = errors.New("it has a different GORUN_KEY_FILE or belongs to another step")
			}
			return nil, fmt.Errorf("%w from the first task on %s (%w)", cause, t.Host, why)
		}
	}
}

// dialPinned makes one attempt to connect to a peer that holds the same key.
func dialPinned(ctx context.Context, ends pinned.Ends, at string) (net.Conn, error) {
	raw, err := dialOnce(ctx, at)
	if err != nil {
		return nil, err
	}
	return handshake(ctx, ends, raw)
}

// handshake starts TLS on a new connection, and closes the connection if that fails.
func handshake(ctx context.Context, ends pinned.Ends, raw net.Conn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, helloWithin)
	defer cancel()
	c := tls.Client(raw, ends.Client)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // no data was sent
		return nil, err
	}
	return c, nil
}
