package tcp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/collective/transport"
)

const (
	inBytes    = 16 << 10  // read size when a small payload is expected
	pieceBytes = 128 << 10 // most bytes reduced at a time, so that they are still in the cache
	foldBytes  = 16 << 10  // fewest bytes reduced at a time
	alignment  = 64
)

// incoming is the progress of the frame being received.
type incoming struct {
	begun  bool // the header has been received and validated
	summed bool // the frame carries a checksum
	sum    uint32
	got    int // payload bytes received
	folded int // payload bytes reduced into the destination

	buf      []byte // buf[from:to] has been read but not consumed
	from, to int
	piece    []byte // staging buffer for reductions, allocated on first use
	base     int    // offset of piece in the payload
}

// start is the offset at which reads begin to fill a lane's receive buffer. It is chosen so that the payload after
// a frame header is aligned.
const start = alignment - headerBytes

// Recv reads a frame.
func (l *lane) Recv(tag transport.Tag, p []byte, fold transport.Fold) error {
	if raw := l.enter(); !raw {
		defer l.leave()
		for {
			if _, done, err := l.pull(tag, p, fold, false); done || err != nil {
				return err
			}
		}
	}
	for {
		n, done, err := l.pull(tag, p, fold, true)
		if done || err != nil {
			return err
		}
		if n == 0 {
			if err := l.mesh.sleepLanes(nil, l); err != nil {
				return err
			}
		}
	}
}

// Pull receives as much of a frame as has arrived.
func (l *lane) Pull(tag transport.Tag, p []byte, fold transport.Fold) (moved int, done bool, err error) {
	if !l.taken.Load() {
		if err := l.take(); err != nil {
			return 0, false, err
		}
	}
	return l.pull(tag, p, fold, true)
}

// pull receives more of the current frame into p. It reads from the socket only if the buffered data is not enough.
// If raw is set, the read does not block.
func (l *lane) pull(tag transport.Tag, p []byte, fold transport.Fold, raw bool) (moved int, done bool, err error) {
	if l.sealed != nil {
		return l.pullSealed(tag, p, fold, raw)
	}
	in := &l.incoming
	if !in.begun {
		n, whole, err := l.begin(tag, p, fold, raw)
		if err != nil || !whole {
			return n, false, err
		}
		moved = n
		if n == 0 {
			moved = headerBytes // the header was already buffered
		}
	}
	if in.got < len(p) {
		n, err := l.more(p, fold, raw && moved > 0, raw)
		if err != nil {
			return moved, false, l.broken(err)
		}
		moved += n
		if in.got < len(p) {
			return moved, false, nil
		}
	}
	if in.summed {
		n, whole, err := l.fill(trailerBytes, len(in.buf), raw)
		moved += n
		if err != nil {
			return moved, false, l.broken(err)
		}
		if !whole {
			return moved, false, nil
		}
		want := binary.LittleEndian.Uint32(in.buf[in.from:])
		in.from += trailerBytes
		if want != in.sum {
			return moved, false, l.broken(fmt.Errorf("%w: %w", transport.ErrCorrupt, errSum))
		}
	}
	in.begun = false
	return moved, true, nil
}

// begin starts receiving a frame. It reads the header together with the data that follows it. A small payload goes
// to the receive buffer, and the start of a large payload goes directly to its destination. The result whole
// reports whether the complete header has arrived.
func (l *lane) begin(tag transport.Tag, p []byte, fold transport.Fold, raw bool) (moved int, whole bool, err error) {
	in := &l.incoming
	direct := 0 // payload bytes read directly to their destination
	if have := in.to - in.from; have < headerBytes {
		if len(p) <= smallBytes || !raw {
			limit := headerBytes
			if len(p) <= smallBytes || fold != nil {
				limit = len(in.buf)
			}
			moved, whole, err = l.fill(headerBytes, limit, raw)
		} else {
			l.room(headerBytes + trailerBytes)
			rest, body := headerBytes-have, l.target(0, p, fold)
			moved, err = l.get(raw, in.buf[in.to:in.to+rest], body, l.ahead(in.to+rest, l.sum && len(body) == len(p)))
			direct = min(max(0, moved-rest), len(body))
			in.to += moved - direct
			whole = moved >= rest
		}
		if err != nil {
			return moved, false, l.broken(err)
		}
		if !whole {
			return moved, false, nil
		}
	}
	h, err := l.header((*[headerBytes]byte)(in.buf[in.from:]), tag, p)
	if err != nil {
		return moved, false, err
	}
	in.from += headerBytes
	in.begun, in.summed, in.sum, in.got, in.folded, in.base = true, h.flags&flagSum != 0, 0, 0, 0, 0
	if direct > 0 {
		l.arrived(direct, p, fold)
	}
	return moved, true, nil
}

// header decodes a frame header and verifies that it matches the expected tag and length.
func (l *lane) header(b *[headerBytes]byte, tag transport.Tag, p []byte) (h header, err error) {
	if err := h.decode(b); err != nil {
		return h, l.broken(fmt.Errorf("%w: %w", transport.ErrCorrupt, err))
	}
	if h.kind != kindData {
		return h, l.broken(fmt.Errorf("%w: frame of kind %d on a lane", transport.ErrCorrupt, h.kind))
	}
	if h.tag != tag || h.length != uint64(len(p)) {
		return h, l.mesh.fail(&transport.MismatchError{
			Self: l.mesh.self, Peer: l.peer.Rank,
			Want: tag, Got: h.tag, WantBytes: len(p), GotBytes: int(h.length),
		})
	}
	return h, nil
}

// target returns the destination of the next read, given the offset within the payload. That is a slice of p, or of
// the staging buffer if the payload is to be reduced. Its length is limited to the size of one read.
func (l *lane) target(at int, p []byte, fold transport.Fold) []byte {
	in := &l.incoming
	if fold == nil {
		return p[at:min(at+callBytes, len(p))]
	}
	if in.piece == nil {
		in.piece = aligned(pieceBytes)
	}
	base := in.base
	if at == 0 {
		base = 0
	}
	return in.piece[at-base : min(pieceBytes, len(p)-base)]
}

// ahead returns the slice of the receive buffer, at the given offset, that receives the frame's trailing checksum.
// It returns nil unless the flag end is set, which means that the read includes the end of the payload. Reading
// both together saves a system call.
func (l *lane) ahead(at int, end bool) []byte {
	if !end {
		return nil
	}
	return l.incoming.buf[at : at+trailerBytes]
}

// more receives more of the payload. It takes data from the receive buffer, or reads from the socket if that is
// empty. The flag settled means that the caller has just drained the socket, so the read is skipped.
func (l *lane) more(p []byte, fold transport.Fold, settled, raw bool) (moved int, err error) {
	in := &l.incoming
	if have := in.to - in.from; have > 0 {
		if fold != nil && in.got == 0 && have >= len(p) && isAligned(in.buf[in.from:]) {
			src := in.buf[in.from : in.from+len(p)]
			in.from += len(p)
			if in.summed {
				in.sum = l.crc32c(0, src)
			}
			fold(p, src)
			in.got, in.folded = len(p), len(p)
			return len(p), nil
		}
		for in.got < len(p) && in.from < in.to {
			n := copy(l.target(in.got, p, fold), in.buf[in.from:in.to])
			in.from += n
			moved += n
			l.arrived(n, p, fold)
		}
		return moved, nil
	}
	if settled {
		return 0, nil
	}
	l.room(trailerBytes)
	body := l.target(in.got, p, fold)
	n, err := l.get(raw, nil, body, l.ahead(in.to, in.summed && in.got+len(body) == len(p)))
	direct := min(n, len(body))
	if n > 0 {
		in.to += n - direct
		l.arrived(direct, p, fold)
	}
	return n, err
}

// arrived accounts for n payload bytes that have just been received. It updates the checksum and, if fold is not
// nil, reduces the data into p once enough has accumulated.
func (l *lane) arrived(n int, p []byte, fold transport.Fold) {
	in := &l.incoming
	if in.summed {
		fresh := p[in.got:]
		if fold != nil {
			fresh = in.piece[in.got-in.base:]
		}
		in.sum = l.crc32c(in.sum, fresh[:n])
	}
	in.got += n
	if fold == nil {
		return
	}
	end := in.base + min(pieceBytes, len(p)-in.base)
	whole := in.got
	if whole < end {
		whole &^= alignment - 1
		if whole-in.folded < foldBytes {
			return
		}
	}
	fold(p[in.folded:whole], in.piece[in.folded-in.base:whole-in.base])
	in.folded = whole
	if whole == end {
		in.base = end
	}
}

// broken fails the mesh because a frame was lost or corrupted.
func (l *lane) broken(err error) error {
	if errors.Is(err, transport.ErrCorrupt) {
		return l.mesh.fail(&transport.PeerError{Rank: l.peer.Rank, Host: l.peer.Host, Err: err})
	}
	return l.mesh.lost(l.peer, err)
}

// fill reads from the socket into the receive buffer. The argument need is the minimum number of bytes to have
// buffered, and limit is the maximum. If raw is set, fill makes only one non-blocking read. The result whole
// reports whether the minimum was reached.
func (l *lane) fill(need, limit int, raw bool) (moved int, whole bool, err error) {
	in := &l.incoming
	if in.to-in.from >= need {
		return 0, true, nil
	}
	l.room(need)
	end := min(max(in.from+limit, in.from+need), len(in.buf))
	for in.to-in.from < need {
		n, err := l.get(raw, in.buf[in.to:end], nil, nil)
		if err != nil {
			return moved, false, err
		}
		in.to += n
		moved += n
		if raw {
			break
		}
	}
	return moved, in.to-in.from >= need, nil
}

// room ensures that the receive buffer can hold the given number of bytes from its first unread byte on, by moving
// the unread data to the front if necessary.
func (l *lane) room(need int) {
	in := &l.incoming
	if in.from == in.to {
		in.from, in.to = start, start
	} else if in.from+need > len(in.buf) {
		in.to = start + copy(in.buf[start:], in.buf[in.from:in.to])
		in.from = start
	}
}

// get reads from the socket. If raw is set, it makes one non-blocking read that fills the buffers a, b and c in
// order. Otherwise it makes a blocking read into a, or into b if a is empty.
func (l *lane) get(raw bool, a, b, c []byte) (n int, err error) {
	if raw {
		if err := l.hold(); err != nil {
			return 0, err
		}
		n, err = l.fd.read(a, b, c)
		l.in += uint64(n)
		l.use.RUnlock()
		return n, err
	}
	if l.mesh.over.Load() {
		return 0, l.mesh.Err()
	}
	if len(a) == 0 {
		a = b
	}
	n, err = l.conn.Read(a)
	l.in += uint64(n)
	return n, err
}

// aligned returns memory that starts at a multiple of alignment.
func aligned(bytes int) []byte {
	b := make([]byte, bytes+alignment)
	skip := alignment - int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))%alignment)
	return b[skip : skip+bytes : skip+bytes]
}

func isAligned(b []byte) bool {
	return uintptr(unsafe.Pointer(unsafe.SliceData(b)))%8 == 0
}
