package tablefile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// streams is a pool of idle decompression streams for a file. A stream can only move forward, so a reader reuses
// the stream that is closest before its offset.
type streams struct {
	gzipped, array bool // the file is gzip, a JSON array, or both

	mu   sync.Mutex
	idle []*stream
}

// take returns a decompression stream from which to read the content at offset: the idle stream that is closest
// before the offset, or a new one for the file at path.
func (p *streams) take(path string, offset int64) (*stream, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	best := -1
	for i, s := range p.idle {
		if s.start <= offset && (best < 0 || s.start > p.idle[best].start) {
			best = i
		}
	}
	if best >= 0 {
		s := p.idle[best]
		p.idle, s.at = slices.Delete(p.idle, best, best+1), 0
		return s, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &stream{pool: p, file: f}, nil
}

func (p *streams) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.idle {
		s.file.Close() // it was only read
	}
	p.idle = nil
}

// unpack returns a reader for the content of f from its beginning. It decompresses gzip and converts a JSON array
// to JSON Lines, as needed.
func (p *streams) unpack(f *os.File) (in io.Reader, err error) {
	in = bufio.NewReaderSize(io.NewSectionReader(f, 0, 1<<62), 64<<10)
	if p.gzipped {
		in, err = gzip.NewReader(in)
	}
	if p.array {
		in = &arrayLines{in: in}
	}
	return in, err
}

// lookBack is the number of recently decompressed bytes that a stream retains for seeking backward. Row readers
// read ahead by less than this. The next reader can therefore start at the row after the previous reader's last,
// without decompressing the file again.
const lookBack = 512 << 10

// stream is a seekable reader for the decompressed content of a file. Seeking back by more than lookBack restarts
// decompression from the beginning.
type stream struct {
	pool   *streams
	file   *os.File
	in     io.Reader
	window []byte // the bytes that were unpacked last
	start  int64  // the offset of window[0]
	at     int64
	err    error // the error to return after the window's bytes
}

func (s *stream) Read(p []byte) (int, error) {
	if s.in == nil || s.at < s.start {
		s.window, s.start = s.window[:0], 0
		s.in, s.err = s.pool.unpack(s.file)
	}
	for s.at >= s.start+int64(len(s.window)) {
		if errors.Is(s.err, io.EOF) || errors.As(s.err, new(*fs.PathError)) {
			return 0, s.err
		}
		if s.err != nil { // not wrapped, because callers treat io.ErrUnexpectedEOF as the end of a block
			return 0, fmt.Errorf("is cut off or damaged (%v): copy it again", s.err)
		}
		if extra := len(s.window) - lookBack; extra > 2*lookBack {
			s.window, s.start = append(s.window[:0], s.window[extra:]...), s.start+int64(extra)
		}
		const block = 32 << 10
		s.window = slices.Grow(s.window, block)
		var n int
		n, s.err = s.in.Read(s.window[len(s.window):][:block])
		s.window = s.window[:len(s.window)+n]
	}
	n := copy(p, s.window[s.at-s.start:])
	s.at += int64(n)
	return n, nil
}

func (s *stream) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekStart {
		return s.at, errors.ErrUnsupported
	}
	s.at = offset
	return offset, nil
}

// Close returns the stream to the pool for reading later rows. It closes the file instead if the stream has ended
// or failed.
func (s *stream) Close() error {
	if s.err != nil {
		return s.file.Close()
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.pool.idle = append(s.pool.idle, s)
	return nil
}
