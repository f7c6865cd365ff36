package storetest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// program is versitygw, an object store that keeps objects in a folder (scripts/s3).
var program = flag.String("versitygw", "", "have this `program` be the object store of tests, and not one in their own process")

// gateway is a process that is an object store.
type gateway struct {
	dir  string // with its socket, and a folder for its objects
	cmd  *exec.Cmd
	said bytes.Buffer
}

// newGateway gives a store with its bucket. The caller starts and removes it.
func newGateway() (*gateway, error) {
	dir, err := os.MkdirTemp("", "s3")
	if err != nil {
		return nil, err
	}
	return &gateway{dir: dir}, os.MkdirAll(filepath.Join(dir, "objects", Bucket), 0o700)
}

func (g *gateway) socket() string { return filepath.Join(g.dir, "socket") }

// put makes an object as the store does: objects are files.
func (g *gateway) put(key string) error {
	path := filepath.Join(g.dir, "objects", Bucket, key)
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600))
}

// start returns when the store answers.
func (g *gateway) start() error {
	g.said.Reset()
	g.cmd = exec.Command(*program, "--port", g.socket(), "--access", key, "--secret", secret, "--region", region, "--quiet", "posix", filepath.Join(g.dir, "objects"))
	g.cmd.Stdout, g.cmd.Stderr = &g.said, &g.said
	if err := g.cmd.Start(); err != nil {
		return err
	}
	const patience = time.Minute
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); time.Now().Before(end); <-tick.C {
		if c, err := net.Dial("unix", g.socket()); err == nil {
			return c.Close()
		}
	}
	return errors.Join(fmt.Errorf("%s doesn't listen after %v", *program, patience), g.kill(), errors.New(g.said.String()))
}

// kill ends the store in the middle of what it does.
func (g *gateway) kill() error {
	if err := g.cmd.Process.Kill(); err != nil {
		return err
	}
	_ = g.cmd.Wait() // it was killed
	return os.Remove(g.socket())
}

func (g *gateway) remove() error { return errors.Join(g.kill(), os.RemoveAll(g.dir)) }

// handler passes requests on as they are, since their signature covers the host's name. Where
// the store is gone the connection breaks.
func (g *gateway) handler() http.Handler {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", "store"
			r.Out.Host = r.In.Host
		},
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "unix", g.socket())
			},
			DisableCompression: true, DisableKeepAlives: true,
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     log.New(io.Discard, "", 0),
	}
}
