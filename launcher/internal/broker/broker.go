// Package broker runs the embedded NATS server that carries a job's control plane.
package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
)

// readyTimeout is the timeout for starting a broker. Startup takes milliseconds on an idle machine.
const readyTimeout = 10 * time.Second

// A Broker is a NATS server embedded in a launcher or coordinator replica. It has its own port and a single user, who
// authenticates with the job's key. It stores nothing: clients must request again any state that has to survive.
type Broker struct {
	server *server.Server
	secret [control.SecretBytes]byte
}

// Config configures a Broker.
type Config struct {
	Bind    string // IP address to listen on
	Port    int    // port for clients; 0 picks a free one
	Secret  [control.SecretBytes]byte
	Cluster Cluster // the zero value for a job with one broker
}

// Start starts a broker and waits until it accepts connections. The caller must call Close.
func Start(ctx context.Context, c Config) (*Broker, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err := canListen(ctx, c.Bind, c.Port); err != nil {
		return nil, err
	}
	options := serverOptions(c.Bind, c.Port, c.Secret)
	options.ServerName = strings.Join(strings.Fields("gorun "+c.Cluster.Self), "-") // must be unique in the cluster
	if c.Cluster.Self != "" {
		if err := canListen(ctx, c.Bind, c.Cluster.Port); err != nil {
			return nil, err
		}
		options.Cluster, options.Routes = c.Cluster.routes(c.Secret, c.Bind)
	}
	s, err := server.NewServer(options)
	if err != nil {
		return nil, fmt.Errorf("control plane on %s: %w", c.Bind, err)
	}
	if log := zerolog.Ctx(ctx); log.GetLevel() <= zerolog.DebugLevel {
		s.SetLogger(serverLog{log.With().Str(logs.From, "nats").Logger()}, log.GetLevel() <= zerolog.TraceLevel, false)
	}
	s.Start()
	b := &Broker{server: s, secret: c.Secret}
	for waited := time.Duration(0); !s.ReadyForConnections(time.Second); waited += time.Second { // time spent suspended doesn't count
		if waited >= readyTimeout {
			b.Close()
			return nil, fmt.Errorf("control plane on %s: not ready after %v: is the machine overloaded?", c.Bind, readyTimeout)
		}
	}
	return b, nil
}

// serverLog forwards the NATS server's log to gorun's logger. It uses only the debug and trace levels, because
// gorun detects and handles the server's errors separately.
type serverLog struct{ log zerolog.Logger }

func (b serverLog) Noticef(format string, v ...any) { b.log.Debug().Msgf(format, v...) }
func (b serverLog) Warnf(format string, v ...any)   { b.log.Debug().Msgf(format, v...) }
func (b serverLog) Errorf(format string, v ...any)  { b.log.Debug().Msgf(format, v...) }
func (b serverLog) Fatalf(format string, v ...any)  { b.log.Debug().Msgf(format, v...) }
func (b serverLog) Debugf(format string, v ...any)  { b.log.Trace().Msgf(format, v...) }
func (b serverLog) Tracef(format string, v ...any)  { b.log.Trace().Msgf(format, v...) }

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

// Addr returns the broker's address as host:port.
func (b *Broker) Addr() string { return b.server.Addr().String() }

// Clients returns the number of connected clients.
func (b *Broker) Clients() int { return b.server.NumClients() }

// Routes returns the number of connections to the cluster's other brokers.
func (b *Broker) Routes() int { return b.server.NumRoutes() }

// Connect returns the launcher's own client connection to the broker. It uses TCP although the broker runs in the
// same process. Over an in-process pipe, the NATS server would fall back to plaintext if the client were slow to
// start the TLS handshake.
func (b *Broker) Connect() (*nats.Conn, error) {
	within, cancel := awake.WithTimeoutCause(context.Background(), readyTimeout, nil)
	defer cancel()
	for {
		nc, err := nats.Connect("nats://"+b.Addr(), nats.Name("launcher"),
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

// Close shuts down the broker and its connections, and waits for its goroutines to exit.
func (b *Broker) Close() {
	b.server.Shutdown()
	b.server.WaitForShutdown()
}
