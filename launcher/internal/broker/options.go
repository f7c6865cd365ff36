package broker

import (
	"cmp"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/machine"
)

const (
	authTimeoutSeconds = 2        // time for a connection to authenticate with the job's key
	maxConnections     = 16 << 10 // includes connections that have not authenticated yet
)

// connectionLimit returns the broker's connection limit, given the process's limit on open files. Half of the
// descriptors are left for the launcher. Unauthenticated clients count toward the limit, but they time out before a
// rejected worker stops retrying.
func connectionLimit(files uint64) int {
	if files == 0 {
		return maxConnections
	}
	return int(min(maxConnections, files/2))
}

func serverOptions(bind string, port int, secret [control.SecretBytes]byte) *server.Options {
	return &server.Options{
		Host:        bind,
		Port:        cmp.Or(port, server.RANDOM_PORT),
		Nkeys:       []*server.NkeyUser{{Nkey: control.BrokerUser(secret)}},
		AuthTimeout: authTimeoutSeconds,
		MaxConn:     connectionLimit(machine.Here().Files),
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
