package infercmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/server"
)

const maxPort = 1<<16 - 1

// endpoints holds the sources from which gorun serve receives requests: its HTTP and gRPC listeners, or the AWS
// Lambda runtime API.
type endpoints struct {
	lambda string       // address of the AWS Lambda runtime API, which the server polls instead of listening for HTTP
	http   net.Listener // nil on Lambda
	rpc    net.Listener // nil without --grpc-port
}

// openEndpoints listens on the server's ports, and logs their addresses.
func (o *serveFlags) openEndpoints(ctx context.Context, useTLS bool) (e endpoints, err error) {
	e.lambda = os.Getenv("AWS_LAMBDA_RUNTIME_API")
	if e.lambda == "" {
		if e.http, err = o.listen(ctx, o.port); err != nil {
			return endpoints{}, err
		}
		scheme := "http"
		if useTLS {
			scheme = "https"
		}
		o.logInfo(fmt.Sprintf("listening on %s://%s", scheme, e.http.Addr()))
	}
	if o.rpc != 0 {
		if e.rpc, err = o.listen(ctx, o.rpc); err != nil {
			if e.http != nil {
				err = errors.Join(err, e.http.Close())
			}
			return endpoints{}, err
		}
		o.logInfo(fmt.Sprintf("listening on grpc://%s", e.rpc.Addr()))
	}
	return e, nil
}

// serve serves requests on all endpoints until ctx is done. When one endpoint ends, serve calls stop, which must
// cancel ctx.
func (e endpoints) serve(ctx context.Context, s *server.Server, grace time.Duration, stop func()) error {
	var group errgroup.Group
	group.Go(func() error {
		defer stop()
		if e.lambda != "" {
			return s.ServeLambda(ctx, e.lambda)
		}
		return s.Serve(ctx, e.http, grace)
	})
	if e.rpc != nil {
		group.Go(func() error {
			defer stop()
			return s.ServeRPC(ctx, e.rpc, grace)
		})
	}
	return group.Wait()
}

// listen listens on the given port of the --bind address.
func (o *serveFlags) listen(ctx context.Context, port int) (net.Listener, error) {
	l, err := server.Listen(ctx, net.JoinHostPort(o.bind, strconv.Itoa(port)))
	if err != nil {
		remedy := ""
		if errors.Is(err, syscall.EADDRINUSE) {
			remedy = ": choose another port"
		}
		return nil, &launcher.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf(
			"serve: can't listen on %s, port %d: %v%s", o.bind, port, errors.Unwrap(err), remedy)}
	}
	return l, nil
}

// containerArgs applies gorun serve --container. It makes the server listen on all interfaces, unless the parameter
// "bound" is true, meaning that --bind was given. It returns args without the trailing "serve" that SageMaker adds.
func (o *serveFlags) containerArgs(args []string, bound bool) []string {
	if !bound {
		o.bind = ""
	}
	if n := len(args); n > 1 && args[n-1] == "serve" {
		return args[:n-1]
	}
	return args
}

// portFrom sets the HTTP port from the environment variable AIP_HTTP_PORT or PORT, if either is set.
func (o *serveFlags) portFrom(lookup func(string) (string, bool)) error {
	for _, name := range []string{"AIP_HTTP_PORT", "PORT"} {
		text, ok := lookup(name)
		if !ok {
			continue
		}
		port, err := strconv.Atoi(text)
		if err != nil || port < 0 || port > maxPort {
			return launcher.Usage(fmt.Sprintf("serve: %s is %q: want a port number", name, text))
		}
		o.port = port
		return nil
	}
	return nil
}
