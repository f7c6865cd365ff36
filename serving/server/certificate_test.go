package server

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/serving/repository"
)

// issued writes a self-signed certificate and its key, which is its own authority.
func issued(t *testing.T, cert, key string, serial int64) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(serial), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		DNSNames:    []string{fmt.Sprintf("host%d.example", serial)},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(
		os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600),
		os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600),
	); err != nil {
		t.Fatal(err)
	}
}

// TestCertificates renews the server's, spoils it, and asks with and without one of a client.
func TestCertificates(t *testing.T) {
	dir := t.TempDir()
	name := func(s string) string { return filepath.Join(dir, s) }
	issued(t, name("cert"), name("key"), 1)
	issued(t, name("ca"), name("client"), 7)
	said := make(chan string, 10)
	c := &Certificate{Cert: name("cert"), Key: name("key"), ClientCA: name("ca"), Say: func(line string) { said <- line }}
	config, err := c.Config()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	models := new(repository.Repository)
	models.Put(version(200))
	defer models.Close()
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- New(models, Config{TLS: config}).Serve(ctx, l, 10*time.Second) }()

	pair, err := tls.LoadX509KeyPair(name("ca"), name("client"))
	if err != nil {
		t.Fatal(err)
	}
	// serial asks on a new connection, and is that of the certificate that the server showed.
	serial := func(mine ...tls.Certificate) (int64, error) {
		transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: mine}}
		defer transport.CloseIdleConnections()
		response, err := (&http.Client{Transport: transport}).Get("https://" + l.Addr().String() + "/v2/health/ready")
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		if response.StatusCode != 200 || response.ProtoMajor != 2 {
			t.Errorf("%s over %s", response.Status, response.Proto)
		}
		return response.TLS.PeerCertificates[0].SerialNumber.Int64(), nil
	}
	if got, err := serial(pair); err != nil || got != 1 {
		t.Errorf("certificate %d, %v, want 1", got, err)
	}
	if got, err := serial(); err == nil {
		t.Errorf("a client without a certificate was answered by %d", got)
	}
	issued(t, name("other"), name("others"), 8)
	stranger, err := tls.LoadX509KeyPair(name("other"), name("others"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := serial(stranger); err == nil {
		t.Errorf("a client of another authority was answered by %d", got)
	}
	issued(t, name("cert"), name("key"), 2)
	renewed := time.Now().Add(time.Minute) // on file systems with coarse times, too
	if err := os.Chtimes(name("cert"), renewed, renewed); err != nil {
		t.Fatal(err)
	}
	if got, err := serial(pair); err != nil || got != 2 {
		t.Errorf("after renewal: certificate %d, %v, want 2", got, err)
	}
	if err := os.WriteFile(name("cert"), []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got, err := serial(pair); err != nil || got != 2 {
			t.Errorf("with a spoilt file: certificate %d, %v, want 2", got, err)
		}
	}
	if len(said) != 1 {
		t.Errorf("%d lines were said of the spoilt file, want 1", len(said))
	}
	stop()
	if err := <-served; err != nil {
		t.Error(err)
	}
}
