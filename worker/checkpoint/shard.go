package checkpoint

import (
	"encoding/json"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// maxFileBytes is the approximate size limit of one checkpoint file. A file is uploaded to an object store in a
// single request, which must be repeated in full if it fails.
const maxFileBytes = 1 << 30

// A Shard is the part of a checkpoint that one rank writes. A replicated state is laid out as if it were one file,
// and its bytes are divided evenly among the ranks, regardless of tensor boundaries:
//
//	state   [ w1          | b1 | w2       | momentum          ]
//	ranks   [ 0         | 1         | 2         | 3           ]
//
// Each part is a separate safetensors file. A tensor that crosses a boundary appears in both files as a flat range
// of elements, and each file's metadata records the range's position in the tensor.
type Shard struct {
	parts []shardFile
	of    int   // number of files in the whole checkpoint
	bytes int64 // tensor bytes in parts
}

// shardFile is one of the safetensors files that a rank writes for a checkpoint: its header, and slices of the live
// training state in file order.
type shardFile struct {
	number int
	header []byte
	data   [][]byte
}

// fraction is the metadata for a tensor that is split across checkpoint files. A file holds a range of consecutive
// elements, and fraction records where that range lies in the whole tensor.
type fraction struct {
	Name  string     `json:"name"`
	Shape []int      `json:"shape"` // of the whole tensor
	At    int64      `json:"at"`    // offset of the first element, within Cut if there is one
	Cut   *storedCut `json:"cut,omitempty"`
}

// storedCut is the JSON form of a cut.Cut, which identifies a shard of a tensor. It omits the tensor's shape, which
// is in fraction.Shape. Only checkpoints of a sharded state (format 3) use it.
type storedCut struct {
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
	return fraction{p.Name, c.Whole, at, &storedCut{c.Axis, max(c.Blocks, 1), c.From, c.To}}
}

func (f fraction) cut() cut.Cut {
	if f.Cut == nil {
		return cut.Cut{}
	}
	return cut.Cut{Whole: f.Shape, Axis: f.Cut.Axis, Blocks: f.Cut.Blocks, From: f.Cut.From, To: f.Cut.To}
}

const fractionKey = "gorun.fractions"

// Own is training state that exists on only one rank, as opposed to being replicated. That rank writes all of it,
// into the same files as its share of the replicated state.
type Own struct {
	Tensors []Tensor
	Most    int64 // the largest size of such state on any rank, in bytes
}

// Cut returns the part of a checkpoint that one rank writes. The given tensors are replicated on all ranks, so each
// rank writes an equal share of them. The rank also writes all of the state that only it holds (own). The Shard
// aliases the tensors' memory, so a Saver saves their contents at the time of the save.
func Cut(tensors []Tensor, own Own, rank, ranks int) (*Shard, error) {
	return cutReplicated(tensors, own, rank, ranks, maxFileBytes)
}

func cutReplicated(tensors []Tensor, own Own, rank, ranks int, most int64) (*Shard, error) {
	var bytes int64
	for _, t := range tensors {
		bytes += int64(len(t.Data.Bytes))
	}
	groups := []Group{{uncut(tensors), rank, ranks}, {uncut(own.Tensors), 0, 1}}
	return cutGroups(groups, (bytes+int64(ranks)-1)/int64(ranks)+own.Most, rank, ranks, most)
}

// A Group is a list of tensor shards of which several ranks, its holders, have identical copies. Each holder writes
// an equal share of it to a checkpoint.
type Group struct {
	Parts           []Part
	Holder, Holders int // this rank's index among those ranks, and their count
}

// CutGroups is like [Cut], for a training state that is sharded across the ranks: it returns the part of a
// checkpoint that one rank writes. groups holds this rank's tensor shards, grouped by the set of ranks that have
// identical copies of them. Across all ranks, each element of the state must belong to exactly one such set. share
// is the maximum number of bytes that any rank writes. The checkpoint's Meta.Divided must be set.
func CutGroups(groups []Group, share int64, rank, ranks int) (*Shard, error) {
	return cutGroups(groups, share, rank, ranks, maxFileBytes)
}

func cutGroups(groups []Group, share int64, rank, ranks int, most int64) (*Shard, error) {
	each := int(max(1, (share+most-1)/most)) // files per rank
	files := make([]pieces, each)
	for _, g := range groups {
		r, err := newFlatLayout(g.Parts)
		if err != nil {
			return nil, err
		}
		for k := range files {
			files[k].add(r.cut(g.Holder*each+k, g.Holders*each))
		}
	}
	s := &Shard{of: each * ranks}
	for k, pieces := range files {
		p, err := newShardFile(pieces)
		if err != nil {
			return nil, err
		}
		p.number = rank*each + k + 1
		s.parts = append(s.parts, p)
		s.bytes += pieces.bytes
	}
	return s, nil
}

// flatLayout is a list of tensors, laid out as if they were in one file.
type flatLayout struct {
	parts   []Part
	entries []entry
	bytes   int64
}

func newFlatLayout(parts []Part) (r flatLayout, err error) {
	tensors := make([]Tensor, len(parts))
	for i, p := range parts {
		if err := p.Check(); err != nil {
			return flatLayout{}, err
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

// pieces holds the tensors and partial tensors that go into one checkpoint file.
type pieces struct {
	tensors   []Tensor
	fractions []fraction
	bytes     int64
}

func (p *pieces) add(q pieces) {
	p.tensors, p.fractions, p.bytes = append(p.tensors, q.tensors...), append(p.fractions, q.fractions...), p.bytes+q.bytes
}

// border returns the byte offset at which part i begins when total bytes are divided evenly into n parts. The
// offset is rounded down to a multiple of 8. That never splits an element, because tensors with wider element types
// are laid out first, which aligns every element.
func border(total int64, i, n int) int64 {
	if i == n {
		return total
	}
	whole, rest := total/int64(n), total%int64(n)
	return (whole*int64(i) + rest*int64(i)/int64(n)) &^ 7
}

// cut divides the layout's bytes evenly into n parts, and returns the tensors and partial tensors in part i. Empty
// tensors all go into the first part.
func (r flatLayout) cut(i, n int) pieces {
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
			data := kernels.Vector{Type: e.kind, Bytes: t.Data.Bytes[from-e.begin : to-e.begin]}
			p.tensors = append(p.tensors, Tensor{Name: t.Name, Shape: []int{int((to - from) / width)}, Data: data})
			p.fractions = append(p.fractions, newFraction(t, (from-e.begin)/width))
		}
	}
	return p
}

// newShardFile returns the file that holds the given pieces.
func newShardFile(of pieces) (shardFile, error) {
	var metadata map[string]string
	if len(of.fractions) > 0 {
		text, err := json.Marshal(of.fractions)
		if err != nil {
			return shardFile{}, err
		}
		metadata = map[string]string{fractionKey: string(text)}
	}
	m, err := newModel(of.tensors, metadata)
	if err != nil {
		return shardFile{}, err
	}
	p := shardFile{header: m.header}
	for _, d := range m.data {
		p.data = append(p.data, d.Bytes)
	}
	return p, nil
}
