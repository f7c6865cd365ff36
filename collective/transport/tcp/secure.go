package tcp

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/net/pinned"
)

// An encrypted connection starts with a TLS 1.3 handshake, in which both sides prove that they hold the job's key.
// The gorun handshake and all control messages are sent inside TLS. A lane then switches to its own record format,
// which is described in seal.go.

// tlsProtocol is the ALPN protocol name of encrypted connections.
const tlsProtocol = "gorun-data-1"

// encryptedGreeting tells a peer without encryption that this rank requires it. It is the only plaintext that an
// encrypting rank sends.
const encryptedGreeting = "gorun/1s"

var (
	errTheyEncrypt = fmt.Errorf("%w: the peer encrypts, this rank does not: start all ranks with --encrypt, or none", transport.ErrVersion)
	errWeEncrypt   = fmt.Errorf("%w: this rank encrypts, the peer does not: start all ranks with --encrypt, or none", transport.ErrVersion)
)

// Encrypt enables encryption for all future connections to and from the fabric. It must be called before peers
// learn the fabric's address, and either on all ranks or on none.
func (f *Fabric) Encrypt() {
	ends := pinned.New(expand(f.key, nil, "gorun data connection TLS"), tlsProtocol)
	f.ends.Store(&ends)
}

// A wire is a connection to a peer, optionally with TLS. Closing it sends no TLS close_notify, which could block. A
// rank that leaves cleanly has already sent a goodbye message.
type wire struct {
	*net.TCPConn
	tls *tls.Conn // nil if encryption is off
}

func (w *wire) Read(p []byte) (int, error) {
	if w.tls != nil {
		return w.tls.Read(p)
	}
	return w.TCPConn.Read(p)
}

func (w *wire) Write(p []byte) (int, error) {
	if w.tls != nil {
		return w.tls.Write(p)
	}
	return w.TCPConn.Write(p)
}

// wrap runs the client or server side of the TLS handshake, if encryption is on.
func (f *Fabric) wrap(ctx context.Context, c *net.TCPConn, dialer bool) (*wire, error) {
	w := &wire{TCPConn: c}
	ends := f.ends.Load()
	if ends == nil {
		return w, nil
	}
	if dialer {
		w.tls = tls.Client(&recordReader{Conn: c, from: recordHeader}, ends.Client)
	} else {
		w.tls = tls.Server(&recordReader{Conn: c, from: recordHeader}, ends.Server)
	}
	err := w.tls.HandshakeContext(ctx)
	if err == nil {
		return w, nil
	}
	var op *net.OpError
	if bad, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(bad.RecordHeader[:]) == greeting[:len(bad.RecordHeader)] {
		if !dialer {
			refuse(c, encryptedGreeting)
		}
		return nil, errWeEncrypt
	}
	switch {
	case errors.Is(err, pinned.ErrOther):
		return nil, fmt.Errorf("%w: the peer's certificate has a different key; does it belong to this job?", transport.ErrAuth)
	case errors.As(err, &op) && op.Op == "remote error":
		return nil, fmt.Errorf("%w: the peer rejected this rank's handshake; are both in the same job?", transport.ErrAuth)
	}
	return nil, err
}

// refuse sends a plaintext greeting to a peer whose encryption setting differs. It then drains the peer's data, so
// that closing the connection does not discard the greeting.
func refuse(c *net.TCPConn, greeting string) {
	var b [challengeBytes]byte
	copy(b[:], greeting)
	if _, err := c.Write(b[:]); err == nil && c.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(c, 64<<10)) // bounded by the handshake deadline
	}
}

// The header of a TLS record. Its last two bytes hold the length of the body.
const (
	recordHeader = 5
	tlsHandshake = 22 // the first byte of a client's first record
	tlsVersion   = 3  // the second byte
)

// recordReader never reads past the end of the current TLS record. The bytes after the last record of the handshake
// belong to the lane.
type recordReader struct {
	net.Conn
	head       [recordHeader]byte
	from, left int // head[from:] and left more bytes of the record are unread
}

func (r *recordReader) Read(p []byte) (n int, err error) {
	if r.from == len(r.head) && r.left == 0 {
		if _, err := io.ReadFull(r.Conn, r.head[:]); err != nil {
			return 0, err
		}
		r.from, r.left = 0, int(binary.BigEndian.Uint16(r.head[3:]))
	}
	if r.from < len(r.head) {
		n = copy(p, r.head[r.from:])
		r.from += n
		return n, nil
	}
	n, err = r.Conn.Read(p[:min(len(p), r.left)])
	r.left -= n
	return n, err
}

// keys derives a lane's encryption keys for both directions from three inputs:
//   - The TLS session, which makes the keys unique to that session.
//   - The job's key, so that breaking the key exchange of recorded traffic is not enough to decrypt it.
//   - The generation and the lane number. These are needed because all lanes that are kept from an earlier generation
//     derive their keys from the same session, that of the control connection.
func (w *wire) keys(jobKey []byte, gen uint64, lane int, dialer bool) (ours, theirs *cipherState, err error) {
	s := w.tls.ConnectionState()
	use := binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint64(nil, gen), uint16(lane))
	exported, err := s.ExportKeyingMaterial("EXPORTER gorun lane", use, 32)
	if err != nil {
		return nil, nil, err
	}
	dialers, err := newCipherState(expand(exported, jobKey, "gorun lane dialer"))
	if err != nil {
		return nil, nil, err
	}
	acceptors, err := newCipherState(expand(exported, jobKey, "gorun lane acceptor"))
	if dialer {
		return dialers, acceptors, err
	}
	return acceptors, dialers, err
}
