package broker

import (
	"net/url"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/pinned"
)

// A Cluster describes the NATS cluster of a detached job, in which each coordinator replica runs one broker. The
// brokers forward every message to each other.
type Cluster struct {
	Self   string   // this broker's name; "" if it is the only one
	Port   int      // port that the other brokers connect to
	Others []string // the other brokers' cluster addresses, as host:port
}

// clusterProtocol is the version of the protocol between a job's brokers.
const clusterProtocol = "gorun-brokers-1"

// routeRetries is how often a broker redials one that it has discovered, once per second. That covers the hour for which
// a partitioned coordinator replica waits. NATS redials the brokers in Others forever, but has no such setting here.
const routeRetries = 3600

// routes returns the NATS cluster options and the URLs of the other brokers. Brokers authenticate each other over
// TLS with the job's secret. Each one announces brokers that join later to its clients.
func (o Cluster) routes(secret [control.SecretBytes]byte, bind string) (c server.ClusterOpts, routes []*url.URL) {
	ends := pinned.New(control.BrokersKey(secret), clusterProtocol)
	config := ends.Server.Clone() // NATS uses one config for both dialing and accepting
	config.InsecureSkipVerify = true
	for _, addr := range o.Others {
		routes = append(routes, &url.URL{Scheme: "nats-route", Host: addr})
	}
	return server.ClusterOpts{
		Name: "gorun", Host: bind, Port: o.Port, TLSConfig: config, TLSTimeout: 2,
		ConnectRetries: routeRetries, PoolSize: -1,
	}, routes
}
