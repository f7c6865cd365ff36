package journal

import (
	"bytes"
	"context"
	wire "encoding/binary"
	"errors"
	"os"
	"slices"
	"sort"
	"sync"

	"github.com/gorun-ml/gorun/internal/control"
)

const (
	BacklogBytes = 64 << 20  // limit on a job's stored output; the oldest is dropped
	blockBytes   = 64 << 10  // size of one write to the file
	answerBytes  = 256 << 10 // limit on one response, unless a single line is longer
	answerBlocks = 64        // blocks scanned for one response
)

// A Backlog stores the most recent output of the ranks and of gorun, as it was displayed. Clients such as gorun
// logs read it. Lines are numbered from 0. Add collects lines in memory, and writes them to a file one block at a
// time. Readers never block writers.
//
// The file is a ring buffer of blocks. Within a block, consecutive lines from one source share a header, and
// together with it form a piece. The numbers are the sizes of the header fields in bytes:
//
//	│ origin 1 │ rank 4 │ lines 4 │ bytes 4 │ text │ origin │ …
type Backlog struct {
	room int64
	file *os.File

	mu     sync.Mutex
	blocks []block // blocks in the file, oldest first; a full disk leaves gaps
	newest []byte  // a block that is not in the file yet
	first  uint64  // number of its first line
	next   uint64  // number of the next line
	at     int64   // file offset for the next block
	more   chan struct{}
	ended  bool
	failed bool
}

// A block locates a range of output lines in a Backlog's file.
type block struct {
	first, lines uint64
	at           int64
	size         int
}

const pieceHead = 13

// NewBacklog returns a backlog that stores at most room bytes in a new file at path.
func NewBacklog(path string, room int64) (*Backlog, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return &Backlog{room: room, file: f}, nil
}

// Add stores whole lines. It only returns the first write error, and keeps trying with later lines. On a nil
// Backlog it does nothing.
func (b *Backlog) Add(from control.Origin, rank int, text []byte) (err error) {
	if b == nil || len(text) == 0 {
		return nil
	}
	cut := text[len(text)-1] != '\n' // gorun split a long line of bare output
	lines := bytes.Count(text, []byte("\n"))
	size := len(text)
	if cut {
		lines, size = lines+1, size+1
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.newest) > 0 && len(b.newest)+pieceHead+size > blockBytes {
		if err = b.flush(); err != nil && b.failed {
			err = nil
		} else if err != nil {
			b.failed = true
		}
	}
	b.newest = append(b.newest, byte(from))
	b.newest = wire.BigEndian.AppendUint32(b.newest, uint32(int32(rank)))
	b.newest = wire.BigEndian.AppendUint32(b.newest, uint32(lines))
	b.newest = wire.BigEndian.AppendUint32(b.newest, uint32(size))
	b.newest = append(b.newest, text...)
	if cut {
		b.newest = append(b.newest, '\n')
	}
	b.next += uint64(lines)
	b.wake()
	return err
}

// flush writes the newest block to the file, overwriting the oldest ones.
func (b *Backlog) flush() error {
	size := int64(len(b.newest))
	if b.at+size > b.room {
		b.at = 0
	}
	gone := 0
	for i, old := range b.blocks {
		if old.at < b.at+size && b.at < old.at+int64(old.size) {
			gone = i + 1
		}
	}
	b.blocks = slices.Delete(b.blocks, 0, gone)
	_, err := b.file.WriteAt(b.newest, b.at)
	if err == nil {
		b.blocks = append(b.blocks, block{b.first, b.next - b.first, b.at, len(b.newest)})
		b.at += size
	}
	b.newest, b.first = b.newest[:0], b.next
	return err
}

func (b *Backlog) wake() {
	if b.more != nil {
		close(b.more)
		b.more = nil
	}
}

// end records that no more lines will be added, and wakes waiting readers.
func (b *Backlog) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = true
	b.wake()
}

// Close closes the file. The file is removed later, with its directory.
func (b *Backlog) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended, b.blocks = true, nil
	b.wake()
	_ = b.file.Close() // the contents are no longer needed
}

// wait blocks until the line with the given number exists, the backlog has ended, or ctx is done. It reports
// whether new lines arrived during the wait, in which case more may follow shortly.
func (b *Backlog) wait(ctx context.Context, from uint64) (coming bool) {
	b.mu.Lock()
	if b.next > from || b.ended {
		b.mu.Unlock()
		return false
	}
	if b.more == nil {
		b.more = make(chan struct{})
	}
	more := b.more
	b.mu.Unlock()
	select {
	case <-more:
	case <-ctx.Done():
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.ended
}

// after returns the number of the next line, and whether the backlog has ended.
func (b *Backlog) after() (next uint64, ended bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.next, b.ended
}

// A filter selects output lines by their origin (standard output, standard error or gorun itself) and rank.
type filter func(from control.Origin, rank int) bool

// read returns the lines that match want, starting at line number from, as many as fit into one response. next is
// the line to continue from, and missed counts the requested lines that are no longer stored.
func (b *Backlog) read(from uint64, want filter) (out []control.LogLines, next, missed uint64) {
	b.mu.Lock()
	next = min(from, b.next) // a replica that took over may have fewer lines
	b.mu.Unlock()
	room := answerBytes
	for range answerBlocks {
		data, first := b.load(next)
		if first > next {
			missed, next = missed+first-next, first
		}
		if len(data) == 0 {
			return out, next, missed
		}
		for len(data) > 0 {
			var p piece
			p, data = cutPiece(data)
			end := first + p.lines
			if end > next && !want(p.origin, p.rank) {
				next = end
			}
			if end > next {
				text := skipLines(p.text, next-first)
				some := firstLines(text, room)
				if len(some) > room && len(out) > 0 {
					return out, next, missed
				}
				out = append(out, control.LogLines{Origin: p.origin, Rank: p.rank, Text: some})
				room -= len(some)
				if len(some) < len(text) || room <= 0 {
					return out, next + uint64(bytes.Count(some, []byte("\n"))), missed
				}
				next = end
			}
			first = end
		}
	}
	return out, next, missed
}

// last returns the line to start from in order to read the n newest lines that match want.
func (b *Backlog) last(n int, want filter) (from uint64) {
	b.mu.Lock()
	before := b.next
	b.mu.Unlock()
	for n > 0 && before > 0 {
		data, first := b.load(before - 1)
		if len(data) == 0 || first >= before {
			return before // older lines are no longer stored
		}
		found := 0
		var starts []uint64 // first line of each matching piece; counts has the matching lines before it
		var counts []int
		for at := first; len(data) > 0; {
			var p piece
			p, data = cutPiece(data)
			if at < before && want(p.origin, p.rank) {
				starts, counts = append(starts, at), append(counts, found)
				found += int(min(p.lines, before-at))
			}
			at += p.lines
		}
		if found >= n {
			i := sort.SearchInts(counts, found-n+1) - 1 // the piece that contains the first requested line
			return starts[i] + uint64(found-n-counts[i])
		}
		n -= found
		before = first
	}
	return before
}

// load returns a copy of the block that contains line n, or else of the first block after it, and the number of the
// block's first line. data is empty if there is no such line yet.
func (b *Backlog) load(n uint64) (data []byte, first uint64) {
	for {
		b.mu.Lock()
		i := sort.Search(len(b.blocks), func(i int) bool { return n < b.blocks[i].first+b.blocks[i].lines })
		if i == len(b.blocks) {
			defer b.mu.Unlock()
			if n >= b.next || len(b.newest) == 0 {
				return nil, b.next
			}
			return bytes.Clone(b.newest), b.first
		}
		found := b.blocks[i]
		b.mu.Unlock()
		data = make([]byte, found.size)
		_, err := b.file.ReadAt(data, found.at) // without the lock, so that Add isn't blocked
		b.mu.Lock()
		kept := slices.Contains(b.blocks, found) // not overwritten in the meantime
		b.mu.Unlock()
		switch {
		case kept && err == nil:
			return data, found.first
		case kept || errors.Is(err, os.ErrClosed):
			return nil, found.first + found.lines
		}
	}
}

// A piece is a run of whole output lines in a Backlog that all come from one stream of one rank, or from gorun
// itself.
type piece struct {
	origin control.Origin
	rank   int
	lines  uint64
	text   []byte
}

// cutPiece decodes the first piece (a header and the output lines that follow it) in data, and returns it with the
// remaining bytes.
func cutPiece(data []byte) (p piece, rest []byte) {
	size := int(wire.BigEndian.Uint32(data[9:]))
	return piece{
		origin: control.Origin(data[0]),
		rank:   int(int32(wire.BigEndian.Uint32(data[1:]))),
		lines:  uint64(wire.BigEndian.Uint32(data[5:])),
		text:   data[pieceHead : pieceHead+size],
	}, data[pieceHead+size:]
}

// skipLines returns text without its first n lines.
func skipLines(text []byte, n uint64) []byte {
	for ; n > 0; n-- {
		text = text[bytes.IndexByte(text, '\n')+1:]
	}
	return text
}

// firstLines returns the leading lines of text that fit into room bytes, but at least one line.
func firstLines(text []byte, room int) []byte {
	if len(text) <= room {
		return text
	}
	if end := bytes.LastIndexByte(text[:max(room, 0)], '\n') + 1; end > 0 {
		return text[:end]
	}
	return text[:bytes.IndexByte(text, '\n')+1]
}
