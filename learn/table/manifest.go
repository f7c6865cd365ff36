package table

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
)

// manifest is the checkpointed description of a table that Open has read: its files' checksums, its schema and its
// division into blocks. It lets any rank parse any part of the table again with the same result.
type manifest struct {
	Sums     []string // digest of each file's content
	Copied   []int    // indices of the files that are read from a decompressed UTF-8 copy
	Encoding string
	Schema   schema
	Pieces   []piece
	Found    []found  // the blocks found in each piece
	Groups   []int32  // row count of each group
	Ranges   []byte   // for each feature and the target: missing count, minimum and maximum, in 16 bytes
	LeftOut  []string `json:",omitempty"` // names of the dropped columns
	Skipped  int      `json:",omitempty"` // number of rows skipped for a missing target
	Percent  bool     `json:",omitempty"` // the copies of workbooks may have percentages as text; see Options.percent
}

// found records the result of parsing one piece (a range of rows) of an input file: the sizes of its blocks and the
// number of its first ranking group.
type found struct {
	Blocks []int32 // row count of each block
	Group  int32   // number of the first group
}

// complete fills in the manifest's schema, pieces, blocks and column ranges from the finished parse r. final holds
// the validated fields.
func (m *manifest) complete(r *reading, final []field) {
	m.Schema, m.Pieces, m.Found, m.Groups = *r.schema, r.pieces, r.found, r.groups
	sc, seen := &m.Schema, r.seen
	m.Skipped = seen.skipped
	add := func(from *ranges, at int, f field) {
		var c Column
		from.describe(&c, at, seen.rows)
		if f.Text {
			c.Min, c.Max = 0, float32(len(f.Categories)-1)
		}
		m.Ranges = binary.LittleEndian.AppendUint64(m.Ranges, uint64(c.Missing))
		m.Ranges = binary.LittleEndian.AppendUint32(m.Ranges, math.Float32bits(c.Min))
		m.Ranges = binary.LittleEndian.AppendUint32(m.Ranges, math.Float32bits(c.Max))
	}
	if sc.Sparse && sc.Width == 0 {
		if seen.sparse.stored[0] > 0 {
			sc.Base = 0
		}
		sc.Width = len(seen.sparse.least) - sc.Base
	}
	for c := range sc.Width {
		add(&seen.sparse, sc.Base+c, field{})
	}
	sc.Fields = nil
	for k, f := range final {
		if k >= r.schema.features() || f.settled {
			sc.Fields = append(sc.Fields, f)
			add(&seen.fields, k, f)
		}
	}
}

// table returns the table that m describes. kept is the serialized manifest.
func (m *manifest) table(src *source, c *cache, kept []byte) *Table {
	sc := &m.Schema
	t := &Table{id: digest(sha256.Sum256(kept)), sparse: sc.Sparse, groups: m.Groups, cache: c, files: src, firsts: []int{0}, parts: []int{0}}
	t.leftOut, t.skipped = m.LeftOut, m.Skipped
	ranges := m.Ranges
	column := func(f field) Column {
		c := Column{Name: f.Name, Kind: f.Kind, Categories: f.Categories, Missing: int(binary.LittleEndian.Uint64(ranges))}
		c.Min, c.Max = math.Float32frombits(binary.LittleEndian.Uint32(ranges[8:])), math.Float32frombits(binary.LittleEndian.Uint32(ranges[12:]))
		c.Spelling, ranges = f.Spelling, ranges[16:]
		return c
	}
	t.columns = make([]Column, 0, sc.Width+sc.features())
	for i := range sc.Width {
		t.columns = append(t.columns, column(field{Name: strconv.Itoa(sc.Base + i)}))
	}
	for k := range sc.Fields {
		f := &sc.Fields[k]
		if f.Text && f.codes == nil {
			f.know(f.Categories)
		}
		if k < sc.features() {
			t.columns = append(t.columns, column(*f))
			t.columns[len(t.columns)-1].Infinite = src.o.Infinite
		} else if k == sc.features() && sc.Target {
			target := column(*f)
			t.target = &target
		}
	}
	for _, piece := range m.Found {
		for _, rows := range piece.Blocks {
			t.firsts = append(t.firsts, t.Rows()+int(rows))
		}
		t.parts = append(t.parts, len(t.firsts)-1)
	}
	src.pieces = m.Pieces
	t.load = func(part int) ([]Block, error) {
		arrays, err := c.get(t.id, part, func(d *tempPart) error { return m.parse(src, part, d) })
		if err != nil {
			return nil, err
		}
		return t.view(part, arrays), nil
	}
	return t
}

// parse parses one piece of an input file into the cache file d, on a host that has not cached it. It returns an
// error if the blocks differ from those in the manifest.
func (m *manifest) parse(src *source, piece int, d *tempPart) error {
	var blocks []int32
	err := src.read(newScanner(&m.Schema), piece, func(b Block) error {
		for i := range b.Group {
			b.Group[i] += m.Found[piece].Group
		}
		blocks = append(blocks, int32(b.Rows))
		d.add(b.arrays())
		return nil
	})
	if err == nil && !slices.Equal(blocks, m.Found[piece].Blocks) {
		err = src.files[m.Pieces[piece].File].fail(errChanged)
	}
	return err
}
