package collective

// A view maps chunk indices to memory, for one buffer of an operation. A topology.Plan addresses its buffers only
// by chunk. The zero view is an empty buffer.
type view struct {
	data []byte // the buffer from byte shift on
	// Even chunks: chunk c of chunks starts at element count*c/chunks.
	count, chunks, size int
	// Uneven chunks: chunk c is [cuts[c], cuts[c+1]) in bytes. nil for even chunks.
	cuts  []int
	shift int // byte offset of data[0] in the whole buffer
}

// even splits data into chunks of nearly equal length. size is the element size in bytes.
func even(data []byte, size, chunks int) view {
	return view{data: data, count: len(data) / size, chunks: chunks, size: size}
}

// uneven splits data at the byte offsets in cuts, which has one more entry than there are chunks.
func uneven(data []byte, cuts []int) view { return view{data: data, cuts: cuts} }

// at returns the byte offset of chunk c in the whole buffer.
func (v *view) at(c int) int {
	if v.cuts != nil {
		return v.cuts[c]
	}
	if v.chunks == 0 {
		return 0
	}
	return v.count * c / v.chunks * v.size
}

// bytes returns the memory of chunks [lo, hi).
func (v *view) bytes(lo, hi int) []byte {
	if hi <= lo {
		return nil
	}
	from, to := v.at(lo)-v.shift, v.at(hi)-v.shift
	return v.data[from:to:to]
}
