package checkpoint

import (
	"encoding/json"

	"github.com/gorun-ml/gorun/internal/cut"
	"github.com/gorun-ml/gorun/kernels"
)

// mostShard is about how large one file of a checkpoint becomes. An object store takes a file
// in one request, and begins anew with all of it where that fails.
const mostShard = 1 << 30

// Shard is what one rank writes of a state that all ranks hold alike. The tensors' bytes, as
// they would lie in one file, are divided evenly, whatever tensors they belong to:
//
//	state   [ w1          | b1 | w2       | momentum          ]
//	ranks   [ 0         | 1         | 2         | 3           ]
//
// Each part is a safetensors file of its own. A tensor that lies across a border appears in
// both files as a row of elements, and the files' metadata say what they are a part of.
type Shard struct {
	parts []part
	of    int   // files of the checkpoint
	bytes int64 // of tensors, in the parts
}

// part is one file: a header, and memory of the state in the file's order.
type part struct {
	number int
	header []byte
	data   [][]byte
}

// fraction says what a row of elements in a file is a part of.
type fraction struct {
	Name  string `json:"name"`
	Shape []int  `json:"shape"` // of the whole tensor
	At    int64  `json:"at"`    // elements in front of these, in the cut where there is one
	Cut   *rows  `json:"cut,omitempty"`
}

// rows is a cut.Cut of a fraction's shape. Only format 3 has them.
type rows struct {
	Axis   int `json:"axis"`
	Blocks int `json:"blocks"`
	From   int `json:"from"`
	To     int `json:"to"`
}

func newFraction(p Part, at int64) fraction {
	c := p.Cut
	if c.IsZero() {
		return fraction{Name: p.Name, Shape: p.Shape, At: at}
	}
	return fraction{p.Name, c.Whole, at, &rows{c.Axis, max(c.Blocks, 1), c.From, c.To}}
}

func (f fraction) cut() cut.Cut {
	if f.Cut == nil {
		return cut.Cut{}
	}
	return cut.Cut{Whole: f.Shape, Axis: f.Cut.Axis, Blocks: f.Cut.Blocks, From: f.Cut.From, To: f.Cut.To}
}

const fractionKey = "gorun.fractions"

// Own is what only one rank has of a state. It writes all of that, in the same files.
type Own struct {
	Tensors []Tensor
	Most    int64 // bytes that any rank has of such
}

// Cut finds the part of a rank in tensors, which keep their memory: a Saver copies or writes
// what is in it then.
func Cut(tensors []Tensor, own Own, rank, ranks int) (*Shard, error) {
	return cutAlike(tensors, own, rank, ranks, mostShard)
}

func cutAlike(tensors []Tensor, own Own, rank, ranks int, most int64) (*Shard, error) {
	var bytes int64
	for _, t := range tensors {
		bytes += int64(len(t.Data.Bytes))
	}
	groups := []Group{{uncut(tensors), rank, ranks}, {uncut(own.Tensors), 0, 1}}
	return cutGroups(groups, (bytes+int64(ranks)-1)/int64(ranks)+own.Most, rank, ranks, most)
}

// Group is parts that some ranks hold alike. They share the writing evenly.
type Group struct {
	Parts           []Part
	Holder, Holders int // which of those ranks this one is, in their order, and how many they are
}

// CutGroups is Cut for a state that is divided among the ranks, of which none writes more than share bytes.
// Each element must be in the groups of one set of holders. The checkpoint's Meta must say Divided.
func CutGroups(groups []Group, share int64, rank, ranks int) (*Shard, error) {
	return cutGroups(groups, share, rank, ranks, mostShard)
}

func cutGroups(groups []Group, share int64, rank, ranks int, most int64) (*Shard, error) {
	each := int(max(1, (share+most-1)/most)) // files of a rank
	files := make([]pieces, each)
	for _, g := range groups {
		r, err := newRow(g.Parts)
		if err != nil {
			return nil, err
		}
		for k := range files {
			files[k].add(r.cut(g.Holder*each+k, g.Holders*each))
		}
	}
	s := &Shard{of: each * ranks}
	for k, pieces := range files {
		p, err := newPart(pieces)
		if err != nil {
			return nil, err
		}
		p.number = rank*each + k + 1
		s.parts = append(s.parts, p)
		s.bytes += pieces.bytes
	}
	return s, nil
}

// row is tensors as they would lie in one file.
type row struct {
	parts   []Part
	entries []entry
	bytes   int64
}

func newRow(parts []Part) (r row, err error) {
	tensors := make([]Tensor, len(parts))
	for i, p := range parts {
		if err := p.Check(); err != nil {
			return row{}, err
		}
		tensors[i] = p.Tensor
	}
	r.parts = parts
	r.entries, err = layout(tensors)
	for _, e := range r.entries {
		r.bytes = max(r.bytes, e.end)
	}
	return r, err
}

// pieces are the tensors of one file.
type pieces struct {
	tensors   []Tensor
	fractions []fraction
	bytes     int64
}

func (p *pieces) add(q pieces) {
	p.tensors, p.fractions, p.bytes = append(p.tensors, q.tensors...), append(p.fractions, q.fractions...), p.bytes+q.bytes
}

// border is where part i of n begins. Wide elements come first, so none lies across a multiple
// of 8.
func border(total int64, i, n int) int64 {
	if i == n {
		return total
	}
	whole, rest := total/int64(n), total%int64(n)
	return (whole*int64(i) + rest*int64(i)/int64(n)) &^ 7
}

// cut is part i of n. Tensors without a byte are all in the first one.
func (r row) cut(i, n int) pieces {
	lo, hi := border(r.bytes, i, n), border(r.bytes, i+1, n)
	p := pieces{bytes: hi - lo}
	for k, e := range r.entries {
		from, to := max(lo, e.begin), min(hi, e.end)
		t := r.parts[k]
		switch {
		case e.begin == e.end && i == 0, from < to && from == e.begin && to == e.end:
			p.tensors = append(p.tensors, t.Tensor)
			if !t.Cut.IsZero() {
				p.fractions = append(p.fractions, newFraction(t, 0))
			}
		case from >= to:
		default:
			width := int64(e.kind.Size())
			p.tensors = append(p.tensors, Tensor{Name: t.Name, Shape: []int{int((to - from) / width)}, Data: kernels.Vector{Type: e.kind, Bytes: t.Data.Bytes[from-e.begin : to-e.begin]}})
			p.fractions = append(p.fractions, newFraction(t, (from-e.begin)/width))
		}
	}
	return p
}

// newPart is the file of some pieces.
func newPart(of pieces) (part, error) {
	var metadata map[string]string
	if len(of.fractions) > 0 {
		text, err := json.Marshal(of.fractions)
		if err != nil {
			return part{}, err
		}
		metadata = map[string]string{fractionKey: string(text)}
	}
	m, err := newModel(of.tensors, metadata)
	if err != nil {
		return part{}, err
	}
	p := part{header: m.header}
	for _, d := range m.data {
		p.data = append(p.data, d.Bytes)
	}
	return p, nil
}
