package launcher

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/pinned"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/machine"
)

// brokerReady is the timeout for starting a broker. Startup takes milliseconds on an idle machine.
const brokerReady = 10 * time.Second

// A broker carries a job's control plane. It is a NATS server embedded in the launcher, with its own port and a
// single user, who authenticates with the job's key. It stores nothing: clients must request again any state that
// has to survive.
type broker struct {
	server *server.Server
	secret [control.SecretBytes]byte
}

// startBroker starts a broker on any free port of the bind address.
func startBroker(ctx context.Context, bind string, secret [control.SecretBytes]byte) (*broker, error) {
	return startBrokerOn(ctx, bind, server.RANDOM_PORT, secret)
}

func startBrokerOn(ctx context.Context, bind string, port int, secret [control.SecretBytes]byte) (*broker, error) {
	return startBrokerAmong(ctx, bind, port, secret, brokerCluster{})
}

// brokerCluster describes the NATS cluster of a detached job, in which each coordinator replica runs one broker.
// The brokers forward every message to each other.
type brokerCluster struct {
	self   string // this broker's name; "" if it is the only one
	port   int    // port that the other brokers connect to
	others []string
}

// routes returns the NATS cluster options and the URLs of the other brokers. Brokers authenticate each other over
// TLS with the job's secret. Each one announces brokers that join later to its clients.
func (o brokerCluster) routes(secret [control.SecretBytes]byte, bind string) (c server.ClusterOpts, routes []*url.URL) {
	ends := pinned.New(control.BrokersKey(secret), brokersProtocol)
	config := ends.Server.Clone() // NATS uses one config for both dialing and accepting
	config.InsecureSkipVerify = true
	for _, addr := range o.others {
		routes = append(routes, &url.URL{Scheme: "nats-route", Host: addr})
	}
	return server.ClusterOpts{
		Name: "gorun", Host: bind, Port: o.port, TLSConfig: config, TLSTimeout: 2,
		ConnectRetries: -1, PoolSize: -1,
	}, routes
}

// brokersProtocol is the version of the protocol between a job's brokers.
const brokersProtocol = "gorun-brokers-1"

// startBrokerAmong starts a broker on the given address and port. If others.self is set, the broker forms a NATS
// cluster with the job's other brokers.
func startBrokerAmong(ctx context.Context, bind string, port int, secret [control.SecretBytes]byte, others brokerCluster) (*broker, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err := canListen(ctx, bind, max(port, 0)); err != nil {
		return nil, err
	}
	options := brokerOptions(bind, port, secret)
	options.ServerName = strings.Join(strings.Fields("gorun "+others.self), "-") // must be unique in the cluster
	if others.self != "" {
		if err := canListen(ctx, bind, others.port); err != nil {
			return nil, err
		}
		options.Cluster, options.Routes = others.routes(secret, bind)
	}
	s, err := server.NewServer(options)
	if err != nil {
		return nil, fmt.Errorf("control plane on %s: %w", bind, err)
	}
	if log := zerolog.Ctx(ctx); log.GetLevel() <= zerolog.DebugLevel {
		s.SetLogger(brokerLog{log.With().Str(logs.From, "nats").Logger()}, log.GetLevel() <= zerolog.TraceLevel, false)
	}
	s.Start()
	b := &broker{server: s, secret: secret}
	for waited := time.Duration(0); !s.ReadyForConnections(time.Second); waited += time.Second { // time spent suspended doesn't count
		if waited >= brokerReady {
			b.close()
			return nil, fmt.Errorf("control plane on %s: not ready after %v: is the machine overloaded?", bind, brokerReady)
		}
	}
	return b, nil
}

// brokerLog forwards the NATS server's log to gorun's logger. It uses only the debug and trace levels, because
// gorun detects and handles the server's errors separately.
type brokerLog struct{ log zerolog.Logger }

func (b brokerLog) Noticef(format string, v ...any) { b.log.Debug().Msgf(format, v...) }
func (b brokerLog) Warnf(format string, v ...any)   { b.log.Debug().Msgf(format, v...) }
func (b brokerLog) Errorf(format string, v ...any)  { b.log.Debug().Msgf(format, v...) }
func (b brokerLog) Fatalf(format string, v ...any)  { b.log.Debug().Msgf(format, v...) }
func (b brokerLog) Debugf(format string, v ...any)  { b.log.Trace().Msgf(format, v...) }
func (b brokerLog) Tracef(format string, v ...any)  { b.log.Trace().Msgf(format, v...) }

const (
	authTimeoutSeconds = 2        // time for a connection to authenticate with the job's key
	maxConnections     = 16 << 10 // includes connections that have not authenticated yet
)

// connections returns the broker's connection limit, given the process's limit on open files. Half of the
// descriptors are left for the launcher. Unauthenticated clients count toward the limit, but they time out before a
// rejected worker stops retrying.
func connections(files uint64) int {
	if files == 0 {
		return maxConnections
	}
	return int(min(maxConnections, files/2))
}

func brokerOptions(bind string, port int, secret [control.SecretBytes]byte) *server.Options {
	return &server.Options{
		Host:        bind,
		Port:        port,
		Nkeys:       []*server.NkeyUser{{Nkey: control.BrokerUser(secret)}},
		AuthTimeout: authTimeoutSeconds,
		MaxConn:     connections(machine.Here().Files),
		// Use TLS from the first byte, because ranks and agents may be on any network.
		TLSConfig:         control.BrokerTLS(secret),
		TLSHandshakeFirst: true,
		MaxPayload:        control.MaxMessage,
		PingInterval:      2 * time.Second, // two unanswered pings close a dead host's connection
		MaxPingsOut:       2,
		// A stopped worker must not block the other clients. Its connection is closed when a write times out or too
		// much data is queued for it.
		WriteDeadline:    2 * time.Second,
		MaxPending:       16 << 20,
		NoLog:            true,
		NoSigs:           true,
		NoSystemAccount:  true,
		MaxSubTokens:     16,
		MaxClosedClients: 16,
	}
}

// canListen returns an error if the address can't be listened on. The NATS server would only log that error.
func canListen(ctx context.Context, bind string, port int) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(bind, fmt.Sprint(port)))
	switch {
	case err == nil:
		return l.Close()
	case errors.Is(err, syscall.EADDRINUSE) && port != 0:
		return fmt.Errorf("control plane: port %d on %s is in use by another program: choose another one", port, bind)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("control plane: this host has no address %s: %w", bind, err)
	}
	return fmt.Errorf("control plane on %s: %w", bind, err)
}

// addr returns the broker's address as host:port.
func (b *broker) addr() string { return b.server.Addr().String() }

// connect returns the launcher's own client connection to the broker. It uses TCP although the broker runs in the
// same process. Over an in-process pipe, the NATS server would fall back to plaintext if the client were slow to
// start the TLS handshake.
func (b *broker) connect() (*nats.Conn, error) {
	within, cancel := awake.WithTimeoutCause(context.Background(), brokerReady, nil)
	defer cancel()
	for {
		nc, err := nats.Connect("nats://"+b.addr(), nats.Name("launcher"),
			control.Login(control.BrokerSeed(b.secret)),
			nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond), nats.ReconnectJitter(0, 0),
			nats.NoCallbacksAfterClientClose(),
			nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		switch {
		case err == nil:
			return nc, nil
		case within.Err() != nil: // each attempt has its own timeout
			return nil, fmt.Errorf("control plane: the launcher's own connection: %w: is the machine overloaded?", err)
		}
	}
}

// close shuts down the broker and its connections, and waits for its goroutines to exit.
func (b *broker) close() {
	b.server.Shutdown()
	b.server.WaitForShutdown()
}
