package server

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// A Certificate names the files of a server's TLS certificate. The files are reloaded when they change, so the
// certificate can be renewed without a restart.
type Certificate struct {
	Cert, Key string
	ClientCA  string // CA that must have signed client certificates; empty if none are required
	// Say is called with a warning when changed files cannot be loaded. The previous certificate stays in use.
	Say func(line string)

	mu     sync.Mutex
	config *tls.Config
	seen   [3]stamp
}

// A stamp holds a certificate file's modification time and size, for detecting changes.
type stamp struct {
	changed time.Time
	size    int64
}

// Config loads the files and returns a TLS configuration that reloads them when they change.
func (c *Certificate) Config() (*tls.Config, error) {
	c.seen = c.stamps()
	config, err := c.read()
	if err != nil {
		return nil, err
	}
	c.config = config
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		NextProtos:         config.NextProtos,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.current(), nil },
	}, nil
}

// current returns the TLS configuration for a new connection, reloading the certificate files if they have changed.
func (c *Certificate) current() *tls.Config {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := c.stamps(); now != c.seen {
		c.seen = now // even if the files are invalid, so that the error is reported only once
		config, err := c.read()
		if err != nil {
			c.Say("cannot reload the certificate: " + err.Error())
		} else {
			c.config = config
		}
	}
	return c.config
}

func (c *Certificate) stamps() (stamps [3]stamp) {
	for i, name := range []string{c.Cert, c.Key, c.ClientCA} {
		if info, err := os.Stat(name); err == nil {
			stamps[i] = stamp{info.ModTime(), info.Size()}
		}
	}
	return stamps
}

func (c *Certificate) read() (*tls.Config, error) {
	cert, err := os.ReadFile(c.Cert)
	if err != nil {
		return nil, err
	}
	key, err := os.ReadFile(c.Key)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(bom.Decode(cert), bom.Decode(key))
	if err != nil {
		return nil, fmt.Errorf("%s with %s: %w", c.Cert, c.Key, err)
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}}
	if c.ClientCA == "" {
		return config, nil
	}
	roots, err := os.ReadFile(c.ClientCA)
	if err != nil {
		return nil, err
	}
	config.ClientCAs = x509.NewCertPool()
	if !config.ClientCAs.AppendCertsFromPEM(bom.Decode(roots)) {
		return nil, fmt.Errorf("%s contains no PEM certificate", c.ClientCA)
	}
	config.ClientAuth = tls.RequireAndVerifyClientCert
	return config, nil
}
