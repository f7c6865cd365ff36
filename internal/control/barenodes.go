package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/net/pinned"
)

// nodesProtocol is the protocol version for ranks that run on a platform without a launcher.
const nodesProtocol = "gorun-bare-1"

// A Node describes one of the nodes that a training platform, such as Kubeflow or SageMaker, has started. Each node
// runs one rank and no launcher.
type Node struct {
	Job          string // the platform's name for the job
	Index, Count int
	First        string // host of node 0
	Port         int
	Key          []byte // key shared by all nodes, in the form that pinned.New takes
}

// DialNodes joins a job without a launcher, as [DialBare] does, on nodes that a training platform has started. It
// tolerates a delay before node 0's name resolves, even on node 0 itself. All traffic uses TLS, authenticated by
// n.Key.
func DialNodes(ctx context.Context, n Node) (*Bare, error) {
	ends, port := pinned.New(n.Key, nodesProtocol), strconv.Itoa(n.Port)
	var server *bareServer
	if n.Index == 0 {
		l, err := net.Listen("tcp", net.JoinHostPort(address.ToListen(n.First), port))
		if err != nil {
			return nil, fmt.Errorf("control: node 0: %w: choose another port with GORUN_FIRST_NODE=HOST:PORT", err)
		}
		server = serveBareOn(ends.Listen(l, nil), n.Count, n.Job)
	}
	at := net.JoinHostPort(address.Seen(ctx, n.First, net.DefaultResolver.LookupNetIP, address.Outward), port)
	b, err := joinBare(ctx, server, hello{Rank: n.Index, Size: n.Count, Job: n.Job}, func(ctx context.Context) (net.Conn, error) {
		raw, err := address.Await(ctx, net.Dialer{KeepAliveConfig: keepAlive}, at)
		if err != nil {
			return nil, err
		}
		c, err := handshake(ctx, ends, raw)
		if errors.Is(err, pinned.ErrOther) {
			err = fmt.Errorf("%w: node %d and %s have different keys, or only one of them has a key: "+
				"give all nodes the same GORUN_KEY_FILE (%w)", errRefused, n.Index, at, ErrAuth)
		}
		return c, err
	})
	if err != nil && !errors.Is(err, errRefused) {
		return nil, fmt.Errorf("control: node %d can't reach node 0 at %s: %w (%w): has the platform started it?", n.Index, at, err, context.Cause(ctx))
	}
	return b, err
}
