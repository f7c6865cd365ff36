package generate

// pagePlaces is how many places of a sequence a page holds.
const pagePlaces = 64

func pagesFor(places int) int { return (places + pagePlaces - 1) / pagePlaces }

// cache holds the keys and values of one request. A page has them for all layers:
//
//	layer 0                                     layer 1
//	group 0             group 1
//	keys     values     keys     values    …    …          each pagePlaces × size of a head
type cache struct {
	pages  [][]float32
	places int // that are filled
}

// pool makes pages when they are first needed, and keeps them. What schedule allows is its bound.
type pool struct {
	size int // numbers a page
	free [][]float32
}

// extend gives c pages for so many places.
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
