package tcp

import (
	"encoding/binary"

	"github.com/gorun-ml/gorun/collective/transport"
)

const (
	smallBytes = 4 << 10   // largest payload that is copied into one buffer with its header
	callBytes  = 256 << 10 // most payload bytes per system call
)

// outgoing is the progress of the frame being sent.
type outgoing struct {
	gone   int // bytes sent, counting header, payload and trailer
	small  int // length of the frame if all of it is in buf, otherwise 0
	summed int // payload bytes that sum covers
	sum    uint32
	tail   [trailerBytes]byte
	buf    []byte // the header, or the whole of a small frame
	parts  [3][]byte
}

// Send writes a frame.
func (l *lane) Send(tag transport.Tag, p []byte) error {
	if raw := l.enter(); !raw {
		defer l.leave()
		for {
			if _, done, err := l.push(tag, p, false); done || err != nil {
				return err
			}
		}
	}
	for {
		n, done, err := l.push(tag, p, true)
		if done || err != nil {
			return err
		}
		if n == 0 {
			if err := l.mesh.sleepLanes(l, nil); err != nil {
				return err
			}
		}
	}
}

// Push sends as much of a frame as it can without blocking.
func (l *lane) Push(tag transport.Tag, p []byte) (moved int, done bool, err error) {
	if !l.taken.Load() {
		if err := l.take(); err != nil {
			return 0, false, err
		}
	}
	return l.push(tag, p, true)
}

// push sends more of the current frame with one write to the socket, which does not block if raw is set. done
// reports whether the frame is complete.
func (l *lane) push(tag transport.Tag, p []byte, raw bool) (moved int, done bool, err error) {
	if l.sealed != nil {
		return l.pushSealed(tag, p, raw)
	}
	o := &l.outgoing
	if o.gone == 0 {
		l.pack(tag, p)
	}
	n, err := 0, error(nil)
	total := o.small
	if total > 0 {
		n, err = l.put(raw, o.buf[o.gone:total], nil, nil)
	} else {
		total = headerBytes + len(p)
		if l.sum {
			total += trailerBytes
		}
		a, b, c := l.cut(p)
		n, err = l.put(raw, a, b, c)
	}
	if err != nil {
		return 0, false, l.mesh.lost(l.peer, err)
	}
	o.gone += n
	if o.gone < total {
		return n, false, nil
	}
	o.gone = 0
	return n, true, nil
}

// pack encodes a frame's header. For a small frame, it also appends the payload and the checksum.
func (l *lane) pack(tag transport.Tag, p []byte) {
	o := &l.outgoing
	h := header{kind: kindData, length: uint64(len(p)), tag: tag}
	if l.sum {
		h.flags = flagSum
	}
	h.encode((*[headerBytes]byte)(o.buf))
	o.small, o.summed, o.sum = 0, 0, 0
	if len(p) > smallBytes {
		return
	}
	b := append(o.buf[:headerBytes], p...)
	if l.sum {
		b = binary.LittleEndian.AppendUint32(b, l.crc32c(0, p))
	}
	o.small = len(b)
}

// cut returns the data for the next write of a large frame: header bytes in a, payload in b, and checksum bytes in
// c. The payload is written in pieces. Each piece is then still in the cache after it is checksummed, and receives
// can be interleaved.
func (l *lane) cut(p []byte) (a, b, c []byte) {
	o := &l.outgoing
	at := o.gone - headerBytes
	if at < 0 {
		a, at = o.buf[o.gone:headerBytes], 0
	}
	if at > len(p) {
		return a, nil, o.tail[at-len(p):]
	}
	if !l.sum {
		return a, p[at:min(at+callBytes, len(p))], nil
	}
	if at == o.summed && at < len(p) {
		o.summed = min(at+pieceBytes, len(p))
		o.sum = l.crc32c(o.sum, p[at:o.summed])
	}
	if o.summed == len(p) {
		binary.LittleEndian.PutUint32(o.tail[:], o.sum)
		c = o.tail[:]
	}
	return a, p[at:o.summed], c
}

// put writes to the socket. In raw mode it does not block. Otherwise it blocks until everything is written.
func (l *lane) put(raw bool, a, b, c []byte) (n int, err error) {
	if raw {
		if err := l.hold(); err != nil {
			return 0, err
		}
		n, err = l.fd.write(a, b, c)
		l.out += uint64(n)
		l.use.RUnlock()
		return n, err
	}
	if l.mesh.over.Load() {
		return 0, l.mesh.Err()
	}
	if len(b) == 0 && len(c) == 0 {
		n, err = l.conn.Write(a)
	} else {
		o := &l.outgoing
		o.parts = [3][]byte{a, b, c}
		l.queue = o.parts[:]
		var all int64
		all, err = l.queue.WriteTo(l.conn)
		n, o.parts = int(all), [3][]byte{}
	}
	l.out += uint64(n)
	return n, err
}
