package table

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// piece is a range of rows in one input file, and the unit of parallel parsing. One thread parses it into a run of
// blocks, which is cached as one part of the table.
//
// A piece begins at a multiple of BlockRows records, so that the same rows produce the same blocks in every file
// format. Empty lines count as records. Ranking groups (queries) are never split: the group that contains a piece's
// first row is read with the previous piece.
type piece struct {
	File     int
	From, To int64 // byte offsets for a text file, otherwise row numbers
	Line     int   // line number at From, for a text file
}

// mostPieces is roughly the maximum number of pieces that large input files are divided into. It bounds the number
// of cache files and memory mappings, unless the table has many input files.
const mostPieces = 4096

// piece returns the target size in bytes of the pieces that input files are divided into for parallel parsing.
// Pieces are larger if there would be more than mostPieces.
func (o *Options) piece() int64 { return cmp.Or(o.pieceBytes, 2<<20) }

// cut locates the start of a piece of a text file, before its exact byte offset is known. It identifies a
// fixed-size byte range (span) of the file, and the number of records that end between the start of that range and
// the start of the piece. The field ends holds that number.
type cut struct {
	piece  int
	at     int64 // file offset of the span
	lines  int64 // number of lines before the span
	parity int64 // parity of the span's quote count at a line feed that ends a record
	ends   int64
}

// divide splits the input files at record boundaries into pieces that can be parsed in parallel. It is collective.
func divide(s *worker.Session, files []*file, c *census, o *Options) (pieces []piece, err error) {
	total := int64(0)
	for _, f := range files {
		total += f.weight()
	}
	target := max(o.piece(), total/mostPieces)
	each := func(f *file, rows int64) int64 {
		return BlockRows * max(1, target/(f.weight()/max(rows, 1)+1)/BlockRows)
	}
	var cuts []cut
	if err := everywhere(s, func() error {
		for i, f := range files {
			if !f.format.text() {
				rows := int64(f.head.Rows)
				for from, step := int64(0), each(f, rows); from < rows; from += step {
					pieces = append(pieces, piece{File: i, From: from, To: min(from+step, rows)})
				}
				continue
			}
			if f.head.Empty {
				continue
			}
			above, err := f.read(nil, 0, f.head.Start.File)
			if err != nil {
				return f.fail(err)
			}
			lines := int64(0)
			for _, s := range c.spans[i] {
				lines += s.lines()
			}
			pieces = append(pieces, piece{File: i, From: f.head.Start.File, To: f.size, Line: f.head.Line})
			for _, at := range f.cuts(countLines(above), c.spans[i], c.length, each(f, lines)) {
				at.piece = len(pieces)
				cuts, pieces = append(cuts, at), append(pieces, piece{File: i, To: f.size})
			}
		}
		return nil
	}); err != nil {
		return nil, err
	}

	found := make([]int64, 2*len(cuts))
	buffers := make([][]byte, parallel.Threads())
	first, end := portion(s.Rank(), s.Size(), len(cuts))
	if err := together(s, "dividing "+title(files), first, end, len(buffers), func(thread, i int) (err error) {
		f := files[pieces[cuts[i].piece].File]
		if buffers[thread], err = f.read(buffers[thread], cuts[i].at, c.length); err == nil {
			found[2*i], found[2*i+1], err = cuts[i].find(buffers[thread], f.format == formatCSV)
		}
		return f.fail(err)
	}); err != nil {
		return nil, err
	}
	if err := s.AllSum(kernels.Of(found)); err != nil {
		return nil, err
	}
	for i, at := range cuts {
		pieces[at.piece-1].To, pieces[at.piece].From, pieces[at.piece].Line = found[2*i], found[2*i], int(found[2*i+1])
	}
	return pieces, nil
}

// weight returns the cost of parsing f, in bytes: the size of a text file, or otherwise the size of its values as
// float32.
func (f *file) weight() int64 {
	if f.format.text() {
		return f.size
	}
	return 4 * int64(f.head.Rows) * int64(len(f.names))
}

// cuts returns the positions at which to split a text file into pieces for parallel parsing. spans holds the line
// counts of the file's consecutive byte ranges, and length is the size of one such range. The parameter each is the
// number of records per piece. The parameter above holds the line counts of the text before the first record.
func (f *file) cuts(above span, spans []span, length, each int64) (cuts []cut) {
	ends := func(s span, parity int64) int64 {
		if f.format == formatCSV {
			return s[spanEvenEnds+parity]
		}
		return s.lines()
	}
	parity, lines := above[spanQuotes], int64(0)
	next := ends(above, parity) + each // counted from the current span
	for i, s := range spans {
		for ; next <= ends(s, parity); next += each {
			cuts = append(cuts, cut{at: int64(i) * length, lines: lines, parity: parity, ends: next})
		}
		next, parity, lines = next-ends(s, parity), parity^s[spanQuotes], lines+s.lines()
	}
	return cuts
}

var errChanged = errors.New("has changed since the job began to read it: restore it, or start over without --resume")

// find scans span, the byte range of the file that contains the cut, and returns the cut's byte offset and line
// number in the file. If quoting is set, line feeds inside quotes don't end a record.
func (c cut) find(span []byte, quoting bool) (at, line int64, err error) {
	at, line = c.at, c.lines+1
	for text := range bytes.Lines(span) {
		at, line = at+int64(len(text)), line+1
		c.parity ^= int64(bytes.Count(text, []byte(`"`)) & 1)
		if c.parity == 0 || !quoting {
			c.ends--
			if c.ends == 0 {
				return at, line, nil
			}
		}
	}
	return 0, 0, errChanged
}
