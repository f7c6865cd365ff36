package tablefile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/gorun-ml/gorun/internal/text"
)

// Options holds the user's settings for a file and selects the rows to read.
type Options struct {
	Encoding string   // text encoding; empty to detect it
	Comma    rune     // CSV field separator; 0 to detect it
	Names    []string // column names for a file without a header; may include the placeholder Rest

	Empty text.Empty // which rows without any value are read
	Outer bool       // also use partition keys from outside the directory that the user named (see Key.Outer)

	// Percent reports whether a workbook's cells that are formatted as percentages are read as shown, such as "45%",
	// in the named column. Otherwise, and if Percent is nil, they are read as stored, such as 0.45. mixed is set if
	// the column also has other numbers.
	Percent func(column string, mixed bool) bool
}

// A Reader reads one table file, in any supported format. It is safe for concurrent use. Its errors do not include
// the file name.
type Reader struct {
	File
	Format Format // format of the content, which is JSONL for a workbook
	Stored Format // format of the file on disk
	Packed bool   // the content is decompressed or converted from the file's bytes

	options Options
	sheet   func() (*sheetTable, error) // a workbook's content
	spilled func() (*os.File, error)
	streams streams
}

// Open detects the format of f and returns a Reader for it.
func Open(f File, o Options) (*Reader, error) {
	r := &Reader{File: f, options: o}
	r.spilled = sync.OnceValues(r.spill)
	head, err := r.head()
	if err == nil && bytes.HasPrefix(head, []byte(gzipMagic)) {
		r.Packed, r.streams.gzipped = true, true
		head, err = r.head()
	}
	switch {
	case err != nil:
	case !r.Packed && bytes.HasPrefix(head, []byte(zipMagic)):
		r.Stored, err = zipFormat(f.Path)
	case arrayStart.Match(head):
		r.Stored, r.Packed, r.streams.array = JSONL, true, true
	default:
		r.Stored, err = detect(head, f.Name)
	}
	r.Format = r.Stored
	if r.Stored == XLSX {
		r.Format, r.Packed, r.sheet = JSONL, true, sync.OnceValues(r.readWorkbook)
	}
	r.streams.release()
	return r, err
}

func (r *Reader) head() ([]byte, error) {
	in, err := r.Content()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return io.ReadAll(io.LimitReader(in, headBytes))
}

// Content opens the file's decompressed content. A workbook or a JSON array is converted to JSON Lines.
func (r *Reader) Content() (io.ReadSeekCloser, error) { return r.content(0) }

// content is like Content, for a caller that will seek to offset. For a compressed file, it reuses the idle stream
// that is closest before that offset.
func (r *Reader) content(offset int64) (io.ReadSeekCloser, error) {
	switch {
	case r.sheet != nil:
		t, err := r.sheet()
		if err != nil {
			return nil, err
		}
		return t.open(), nil
	case r.Packed:
		return r.streams.take(r.Path, offset)
	}
	f, err := os.Open(r.Path)
	if err != nil {
		return nil, err
	}
	return &buffered{bufio.NewReaderSize(f, 64<<10), f}, nil
}

// Notes tells the user what was skipped in the file, such as a title. h is the file's header, and may be nil for a
// workbook.
func (r *Reader) Notes(h *Header) []string {
	if r.sheet != nil {
		if t, err := r.sheet(); err == nil {
			return t.notes
		}
	} else if h != nil && h.Table.Title != "" {
		return []string{titleNote(h.Table.Title, "line", h.Table.Lines)}
	}
	return nil
}

// Release closes the decompression streams that were kept open for reading later rows. The Reader stays usable.
func (r *Reader) Release() { r.streams.release() }

// Local returns a path for random access to the content of a Parquet or NPY file. A compressed file is first
// decompressed into a temporary file, whose path is valid as long as the Reader is.
func (r *Reader) Local() (string, error) {
	if !r.Packed {
		return r.Path, nil
	}
	f, err := r.spilled()
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("/dev/fd/%d", f.Fd()), nil
}

// spill decompresses the content into an unlinked temporary file, which disappears when the process exits.
func (r *Reader) spill() (*os.File, error) {
	in, err := r.Content()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	f, err := os.CreateTemp("", "gorun-table-")
	if err != nil {
		return nil, err
	}
	if err = os.Remove(f.Name()); err == nil {
		_, err = io.Copy(f, in)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// buffered reads a file in large blocks.
type buffered struct {
	in   *bufio.Reader
	file *os.File
}

func (b *buffered) Read(p []byte) (int, error) { return b.in.Read(p) }

func (b *buffered) Seek(offset int64, whence int) (int64, error) {
	if whence == io.SeekCurrent {
		offset -= int64(b.in.Buffered())
	}
	b.in.Reset(b.file)
	return b.file.Seek(offset, whence)
}

func (b *buffered) Close() error { return b.file.Close() }
