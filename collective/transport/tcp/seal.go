package tcp

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/collective/transport"
)

// An encrypted lane carries records:
//
//	0 length      4   of the payload, L
//	4 ^length     4   detects a corrupt length before the receiver waits for that many bytes
//	8 ciphertext  L
//	  tag        16   also authenticates the length
//
// A small frame is a single record. A large frame is one record for the header and one for every recordBytes of
// payload, which are decrypted directly into the destination:
//
//	├ header ┤├──── p[0:128 KiB] ────┤├──── p[128 KiB:256 KiB] ────┤├ … ┤
//
// The cipher (AES-128-GCM), the nonces (a masked counter per direction) and the key usage limit follow TLS 1.3 (RFC
// 8446, 5.3 and 5.5). The framing differs for performance. crypto/tls allocates for every record that it reads,
// copies the plaintext again, makes a system call per 16 KiB, and needs the runtime's poller. Records of 128 KiB
// were fastest in measurements, since they are still in the cache when the kernel copies them. Frames carry no
// checksum, because the authentication tag is stronger.
const (
	recordHead  = 8
	recordBytes = pieceBytes // maximum payload per record
	tagBytes    = 16
	keyBytes    = 16
	nonceBytes  = 12

	// keyRecords is the maximum number of records that are encrypted with one key. They hold at most 2³⁷ bytes,
	// which is below the limit of 2³⁸ in TLS.
	keyRecords = 1 << 20
)

var errSeal = errors.New("an encrypted record failed authentication")

// cipherState holds the AES-GCM key and the nonce counter for one direction of an encrypted lane.
type cipherState struct {
	secret []byte // secret from which the future keys are derived
	aead   cipher.AEAD
	mask   [nonceBytes]byte
	nonce  [nonceBytes]byte
	used   uint64 // records processed with the current key
	most   uint64
}

// newCipherState returns the cipher state for one direction of an encrypted lane, given its initial secret.
func newCipherState(secret []byte) (*cipherState, error) {
	h := &cipherState{secret: secret, most: keyRecords}
	return h, h.renew()
}

// renew advances to the next key. Earlier keys cannot be derived from it.
func (h *cipherState) renew() error {
	block, err := aes.NewCipher(expand(h.secret, nil, "key")[:keyBytes])
	if err != nil {
		return err
	}
	if h.aead, err = cipher.NewGCM(block); err != nil {
		return err
	}
	copy(h.mask[:], expand(h.secret, nil, "mask"))
	h.secret, h.used = expand(h.secret, nil, "next"), 0
	return nil
}

// next returns the nonce for the next record. No nonce is used twice with the same key.
func (h *cipherState) next() ([]byte, error) {
	if h.used == h.most {
		if err := h.renew(); err != nil {
			return nil, err
		}
	}
	h.nonce = h.mask
	tail := h.nonce[nonceBytes-8:]
	binary.BigEndian.PutUint64(tail, binary.BigEndian.Uint64(tail)^h.used)
	h.used++
	return h.nonce[:], nil
}

// expand derives a key for the given purpose from secret, using HKDF (RFC 5869).
func expand(secret, salt []byte, purpose string) []byte {
	key, err := hkdf.Key(sha256.New, secret, salt, purpose, sha256.Size)
	if err != nil {
		panic("tcp: HKDF of 32 bytes: " + err.Error())
	}
	return key
}

// sealed holds the cipher states and record buffers of an encrypted lane.
type sealed struct {
	out, in *cipherState
	// sendBuf[sent:end] holds the unsent records. The first at bytes of the payload have been encrypted.
	sendBuf   []byte
	sent, end int
	at        int
	begun     bool // a frame is in progress
	// recvBuf[from:to] has been read but not decrypted.
	recvBuf  []byte
	from, to int
}

func newSealed(out, in *cipherState) *sealed {
	const header = recordHead + headerBytes + tagBytes
	return &sealed{
		out: out, in: in,
		sendBuf: make([]byte, 0, header+recordHead+recordBytes+tagBytes),
		recvBuf: make([]byte, inBytes+header+recordHead+recordBytes+tagBytes),
	}
}

// pushSealed sends more of a frame on an encrypted lane, with one write to the socket. It encrypts more data only
// after all earlier records have been sent. The ciphertext is then still in the cache when the kernel copies it,
// and receives can be interleaved.
func (l *lane) pushSealed(tag transport.Tag, p []byte, raw bool) (moved int, done bool, err error) {
	s, o := l.sealed, &l.outgoing
	if s.sent == s.end {
		s.sendBuf = s.sendBuf[:0]
		if !s.begun {
			l.pack(tag, p)
			first := o.buf[:headerBytes]
			s.at = 0
			if o.small > 0 {
				first, s.at = o.buf[:o.small], len(p)
			}
			s.begun = true
			if err := s.seal(first); err != nil {
				return 0, false, l.mesh.fail(err)
			}
		}
		if n := min(recordBytes, len(p)-s.at); n > 0 {
			if err := s.seal(p[s.at : s.at+n]); err != nil {
				return 0, false, l.mesh.fail(err)
			}
			s.at += n
		}
		s.sent, s.end = 0, len(s.sendBuf)
	}
	n, err := l.put(raw, s.sendBuf[s.sent:s.end], nil, nil)
	if err != nil {
		return 0, false, l.mesh.lost(l.peer, err)
	}
	s.sent += n
	done = s.sent == s.end && s.at == len(p)
	s.begun = !done
	return n, done, nil
}

// seal encrypts p and appends it to the send buffer as a record.
func (s *sealed) seal(p []byte) error {
	nonce, err := s.out.next()
	if err != nil {
		return err
	}
	head := len(s.sendBuf)
	b := binary.LittleEndian.AppendUint32(s.sendBuf, uint32(len(p)))
	b = binary.LittleEndian.AppendUint32(b, ^uint32(len(p)))
	s.sendBuf = s.out.aead.Seal(b, nonce, p, b[head:])
	return nil
}

// pullSealed receives more of a frame on an encrypted lane. It decrypts the buffered records, and reads from the
// socket at most once if they do not complete the frame.
func (l *lane) pullSealed(tag transport.Tag, p []byte, fold transport.Fold, raw bool) (moved int, done bool, err error) {
	s, in := l.sealed, &l.incoming
	for read := false; ; {
		n, err := s.whole()
		switch {
		case err != nil:
			return moved, false, l.broken(err)
		case n >= 0:
			if err := l.open(n, tag, p, fold); err != nil {
				return moved, false, err
			}
			moved += recordHead + n + tagBytes
			if in.got == len(p) {
				in.begun = false
				return moved, true, nil
			}
			continue
		case read:
			return moved, false, nil
		}
		if n, err = l.get(raw, s.room(in.begun, len(p), in.got), nil, nil); err != nil {
			return moved, false, l.broken(err)
		}
		s.to += n
		moved += n
		read = true
	}
}

// whole returns the payload length of the next encrypted record in the receive buffer, or -1 if the record has not
// fully arrived.
func (s *sealed) whole() (int, error) {
	b := s.recvBuf[s.from:s.to]
	if len(b) < recordHead {
		return -1, nil
	}
	n := binary.LittleEndian.Uint32(b)
	if n != ^binary.LittleEndian.Uint32(b[4:]) || n > recordBytes {
		return 0, fmt.Errorf("%w: %w", transport.ErrCorrupt, errSeal)
	}
	if len(b) < recordHead+int(n)+tagBytes {
		return -1, nil
	}
	return int(n), nil
}

// room returns the part of the receive buffer that the next read should fill. It ends with the next encrypted
// record, because moving excess data later costs more than another system call. Reads for small frames are the
// exception, and may go past that record.
func (s *sealed) room(begun bool, frame, got int) []byte {
	if s.from == s.to {
		s.from, s.to = 0, 0
	}
	have := s.to - s.from
	want := 0
	switch {
	case begun:
		want = recordHead + min(recordBytes, frame-got) + tagBytes
	case frame <= smallBytes:
		want = inBytes
	default:
		want = recordHead + headerBytes + tagBytes + recordHead + min(recordBytes, frame) + tagBytes
	}
	if have >= recordHead { // the record's length is known, but the record is incomplete
		want = max(want, recordHead+int(binary.LittleEndian.Uint32(s.recvBuf[s.from:]))+tagBytes)
	}
	want = max(want, have+1)
	if s.from+want > len(s.recvBuf) {
		s.to = copy(s.recvBuf, s.recvBuf[s.from:s.to])
		s.from = 0
	}
	return s.recvBuf[s.to:min(s.from+want, len(s.recvBuf))]
}

// open decrypts the next record in the receive buffer, whose plaintext has n bytes. The record either starts a
// frame or continues its payload.
func (l *lane) open(n int, tag transport.Tag, p []byte, fold transport.Fold) error {
	s, in := l.sealed, &l.incoming
	nonce, err := s.in.next()
	if err != nil {
		return l.mesh.fail(err)
	}
	head := s.recvBuf[s.from : s.from+recordHead]
	record := s.recvBuf[s.from+recordHead : s.from+recordHead+n+tagBytes]
	s.from += len(head) + len(record)
	var to []byte
	switch {
	case !in.begun && (n < headerBytes || n > headerBytes+smallBytes),
		in.begun && n != min(recordBytes, len(p)-in.got):
		return l.broken(fmt.Errorf("%w: record of %d bytes", transport.ErrCorrupt, n))
	case !in.begun:
		to = in.buf[start:start]
	case fold == nil:
		to = p[in.got:in.got]
	default:
		if in.piece == nil {
			in.piece = aligned(recordBytes)
		}
		to = in.piece[:0]
	}
	b, err := s.in.aead.Open(to, nonce, record, head)
	if err != nil {
		return l.broken(fmt.Errorf("%w: %w", transport.ErrCorrupt, errSeal))
	}
	if in.begun {
		if fold != nil {
			fold(p[in.got:in.got+n], b)
		}
		in.got += n
		return nil
	}
	if _, err := l.header((*[headerBytes]byte)(b), tag, p); err != nil {
		return err
	}
	in.begun, in.got = true, 0
	switch b = b[headerBytes:]; {
	case len(p) > smallBytes && len(b) == 0:
		return nil
	case len(b) != len(p):
		return l.broken(fmt.Errorf("%w: a frame of %d bytes contains %d", transport.ErrCorrupt, len(p), len(b)))
	case fold == nil:
		copy(p, b)
	case len(p) > 0:
		fold(p, b)
	}
	in.got = len(p)
	return nil
}
