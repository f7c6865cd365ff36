// Package pinned provides mutual TLS between parties that share a secret key. Both sides derive the same key pair
// from the secret, and accept only a certificate for that public key. Names, dates and authorities are ignored, so
// the handshake does not depend on clocks.
package pinned

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"
	"time"
)

// ErrOther is the TLS handshake error for a peer whose certificate does not have the public key derived from the
// shared secret.
var ErrOther = errors.New("the peer has a different key")

// Ends holds the TLS configurations for the two ends of a connection.
type Ends struct{ Server, Client *tls.Config }

// New returns the TLS configurations for a seed of ed25519.SeedSize bytes. The seed must not be used for any other
// purpose. protocol is the ALPN name, including a version. A peer with a different protocol is rejected.
func New(seed []byte, protocol string) Ends {
	private := ed25519.NewKeyFromSeed(seed)
	public, _ := private.Public().(ed25519.PublicKey) // cannot fail
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		NotBefore:    time.Unix(0, 0), NotAfter: time.Unix(1<<32, 0), // never checked
	}
	der, err := x509.CreateCertificate(nil, template, template, public, private)
	if err != nil {
		panic("pinned: self-signed certificate: " + err.Error())
	}
	base := tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{protocol},
		Certificates: []tls.Certificate{{
			Certificate: [][]byte{der}, PrivateKey: private,
		}},
		// The handshake proves that the peer holds the private key of its certificate. All that remains is to check
		// that it is the pinned key.
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) > 0 {
				if theirs, ok := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey); ok && theirs.Equal(public) {
					return nil
				}
			}
			return ErrOther
		},
		SessionTicketsDisabled: true,
	}
	server, client := base.Clone(), base.Clone()
	server.ClientAuth = tls.RequireAnyClientCert
	client.InsecureSkipVerify = true // VerifyConnection replaces the checks of names, dates and authorities
	return Ends{Server: server, Client: client}
}
