package infercmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/server"
)

const maxPort = 1<<16 - 1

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

// containerArgs applies --container. It makes the server listen on all interfaces, unless bound says that --bind
// was given. It returns args without the trailing "serve" that SageMaker adds.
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
