package table

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

// span holds the checksum, line feed counts, UTF-8 validity and length of a byte range of a file. They are computed
// without parsing rows, and are indexed by the constants below.
type span [6]int64

const (
	spanSum      = iota
	spanEvenEnds // line feeds after an even number of the span's quotes
	spanOddEnds
	spanQuotes // 1 if the span has an odd number of quotes
	spanInvalid
	spanLength
)

func (s span) lines() int64 { return s[spanEvenEnds] + s[spanOddEnds] }

// countLines returns a span with the line feed and quote counts of b.
func countLines(b []byte) (s span) {
	if bytes.IndexByte(b, '"') < 0 {
		s[spanEvenEnds] = int64(bytes.Count(b, []byte("\n")))
		return s
	}
	for line := range bytes.Lines(b) {
		s[spanQuotes] ^= int64(bytes.Count(line, []byte(`"`)) & 1)
		if line[len(line)-1] == '\n' {
			s[spanEvenEnds+s[spanQuotes]]++
		}
	}
	return s
}

// spanOf returns the checksum and line counts of b, a byte range of a file. first and last report whether b is at
// the start and at the end of the file. Elsewhere, b may start or end in the middle of a UTF-8 character.
func spanOf(b []byte, first, last bool) span {
	s := countLines(b)
	s[spanSum], s[spanLength] = int64(checksumOf(b)), int64(len(b))
	for i := 1; !first && i < utf8.UTFMax && len(b) > 0 && !utf8.RuneStart(b[0]); i++ {
		b = b[1:]
	}
	if !last {
		b = wholeRunes(b)
	}
	if !utf8.Valid(b) {
		s[spanInvalid] = 1
	}
	return s
}

// census holds the checksums and line counts of a table's files, with one span per fixed-size byte range of each
// file.
type census struct {
	length int64 // bytes per span
	spans  [][]span
}

// sums returns a digest of each file's content.
func (c *census) sums() (sums []string) {
	for _, spans := range c.spans {
		sums = append(sums, digest(spans))
	}
	return sums
}

// takeCensus checksums all files on every host, at memory speed, and returns an error if they differ between hosts.
// The ranks on a host share the work. It is collective.
func takeCensus(s *worker.Session, files []*file, o *Options) (*census, error) {
	fewest, most := []int64{int64(len(files))}, []int64{int64(len(files))}
	if err := extremes(s, kernels.Of(fewest), kernels.Of(most)); err != nil {
		return nil, err
	}
	if fewest[0] != most[0] {
		return nil, worker.BadInput(fmt.Errorf("the table is %d files on one host and %d on another: give all hosts the same files", fewest[0], most[0]))
	}
	sizes, total := make([]int64, len(files)), int64(0)
	for i, f := range files {
		sizes[i] = f.size
	}
	if err := extremes(s, kernels.Of(slices.Clone(sizes)), kernels.Of(sizes)); err != nil {
		return nil, err
	}
	for _, size := range sizes {
		total += size
	}
	c := &census{length: max(o.piece()/8, total>>15), spans: make([][]span, len(files))}
	type item struct {
		file int
		at   int64
	}
	var items []item
	for i, size := range sizes {
		for at := int64(0); at < size; at += c.length {
			items = append(items, item{i, at})
		}
	}

	first, end, err := hostPortion(s, files, len(items))
	if err != nil {
		return nil, err
	}
	const n = len(span{})
	least, greatest := slices.Repeat([]int64{math.MaxInt64}, n*len(items)), slices.Repeat([]int64{math.MinInt64}, n*len(items))
	buffers := make([][]byte, parallel.Threads())
	if err := together(s, "checking "+title(files), first, end, len(buffers), func(thread, i int) (err error) {
		f, at := files[items[i].file], items[i].at
		buffers[thread], err = f.read(buffers[thread], at, c.length)
		counted := spanOf(buffers[thread], at == 0, at+c.length >= f.size)
		copy(least[n*i:], counted[:])
		copy(greatest[n*i:], counted[:])
		return f.fail(err)
	}); err != nil {
		return nil, err
	}
	if err := extremes(s, kernels.Of(least), kernels.Of(greatest)); err != nil {
		return nil, err
	}
	for i, it := range items {
		if span(least[n*i:]) != span(greatest[n*i:]) {
			return nil, difference(s, files[it.file], it.at, c.length, o)
		}
		c.spans[it.file] = append(c.spans[it.file], span(least[n*i:]))
	}
	return c, nil
}

// stampOf returns a digest that identifies this host's copies of the files and changes when they are modified.
func stampOf(files []*file) string {
	host, _ := os.Hostname()
	stamps := []string{host}
	for _, f := range files {
		stamps = append(stamps, f.stamp)
	}
	return digest(stamps)
}

// hostPortion returns this rank's range of n work items, which are divided among the ranks that run on the same
// host and read the same copies of the files. It is collective.
func hostPortion(s *worker.Session, files []*file, n int) (first, end int, err error) {
	mine := fmt.Append(nil, s.Comm().World().Hosts[s.Rank()], stampOf(files))
	all, err := ranks.Gather(s, mine)
	if err != nil {
		return 0, 0, err
	}
	before, alike := 0, 0
	for rank, stamp := range all {
		if bytes.Equal(stamp, mine) {
			alike++
			if rank < s.Rank() {
				before++
			}
		}
	}
	first, end = portion(before, alike, n)
	return first, end, nil
}

// difference returns the error for a file whose content differs between hosts in the byte range [at, at+length).
// The error locates the first byte where a rank's copy differs from rank 0's. It is collective.
func difference(s *worker.Session, f *file, at, length int64, o *Options) error {
	host, _ := os.Hostname()
	mine, failed := f.read(nil, at, length)
	var sent []byte
	if s.Rank() == 0 {
		sent = append([]byte(host+"\n"), mine...)
	}
	all, err := ranks.Gather(s, sent)
	if err != nil {
		return err
	}
	other, theirs, _ := bytes.Cut(all[0], []byte("\n"))
	if err := everywhere(s, func() error {
		if failed != nil || bytes.Equal(mine, theirs) {
			return f.fail(failed)
		}
		same := 0
		for same < min(len(mine), len(theirs)) && mine[same] == theirs[same] {
			same++
		}
		return f.fail(fmt.Errorf("differs between hosts: %s on %s (rank %d) does not match %s (rank 0): give all hosts the same file",
			f.placeOf(at+int64(same), o), host, s.Rank(), other))
	}); err != nil {
		return err
	}
	return worker.BadInput(f.fail(errChanged))
}

// placeOf describes a byte offset in f for an error message, by line and column if the format has them.
func (f *file) placeOf(at int64, o *Options) string {
	byByte := fmt.Sprintf("byte %d", at)
	if plain, _ := f.isPlain(nil, o); !plain || f.describe(o) != nil || !f.format.text() {
		return byByte
	}
	line, column, quoted := 1, 0, false
	var b []byte
	for from := int64(0); from < at; from += headBytes {
		var err error
		if b, err = f.read(b, from, min(headBytes, at-from)); err != nil {
			return byByte
		}
		for _, c := range b {
			switch {
			case c == '"':
				quoted = !quoted
			case c == '\n':
				line++
				if !quoted {
					column = 0
				}
			case !quoted && rune(c) == cmp.Or(f.head.Table.Comma, ','):
				column++
			}
		}
	}
	if f.format == formatCSV && column < len(f.names) {
		return fmt.Sprintf("line %d, column %q", line, f.names[column])
	}
	return fmt.Sprintf("line %d", line)
}

// title returns a short name for a table's files, such as "a.csv and 2 more", for progress lines and notes.
func title(files []*file) string {
	name := files[0].name[strings.LastIndexByte(files[0].name, '/')+1:]
	if len(files) > 1 {
		return fmt.Sprintf("%s and %d more", name, len(files)-1)
	}
	return name
}
