package generate

// pageTokens is the number of sequence positions per page of the KV cache.
const pageTokens = 64

func pagesFor(places int) int { return (places + pageTokens - 1) / pageTokens }

// cache is the paged KV cache of one request. Each page holds the keys and values of pageTokens positions, for all
// layers and KV heads:
//
//	layer 0                                     layer 1
//	KV head 0           KV head 1
//	keys     values     keys     values    …    …          each pageTokens × head dimension
type cache struct {
	pages  [][]float32
	places int // number of filled positions
}

// A pool allocates KV cache pages on demand and reuses them. The function schedule limits how many are in use.
type pool struct {
	size int // floats per page
	free [][]float32
}

// extend adds pages to the KV cache c until it has room for the given number of sequence positions.
func (p *pool) extend(c *cache, places int) {
	for len(c.pages) < pagesFor(places) {
		if len(p.free) == 0 {
			p.free = append(p.free, make([]float32, p.size))
		}
		last := len(p.free) - 1
		c.pages, p.free = append(c.pages, p.free[last]), p.free[:last]
	}
	c.places = max(c.places, places)
}

func (p *pool) release(c *cache) {
	p.free = append(p.free, c.pages...)
	c.pages, c.places = nil, 0
}
