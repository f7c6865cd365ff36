package generate

import (
	"container/list"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// pageTokens is the number of sequence positions per page of the KV cache.
const pageTokens = 64

func pagesFor(places int) int { return (places + pageTokens - 1) / pageTokens }

// A page holds the keys and values of pageTokens positions, for all layers and KV heads:
//
//	layer 0                                     layer 1
//	KV head 0           KV head 1
//	keys     values     keys     values    …    …          each pageTokens × head dimension
//
// Positions are only appended, never overwritten, until the page is evicted. A full page may belong to several
// requests, and any other page to at most one.
type page struct {
	data   []float32
	after  prefix        // what precedes the page
	tokens []int         // the tokens of the filled positions
	users  int           // number of requests that hold the page
	idle   *list.Element // in pool.idle, if users is 0
}

// A prefix is a key in the prompt cache. It identifies a request's CacheScope and its leading tokens, up to a KV
// cache page boundary. It is a cryptographic hash, so that no prompt can be crafted to match the pages of another.
type prefix [sha256.Size]byte

// followedBy returns the prompt cache key for the tokens that p identifies followed by the given tokens, which fill
// one KV cache page.
func (p prefix) followedBy(tokens []int) prefix {
	text := append(make([]byte, 0, 1+len(p)+4*pageTokens), 1)
	text = append(text, p[:]...)
	for _, token := range tokens {
		text = binary.LittleEndian.AppendUint32(text, uint32(token))
	}
	return sha256.Sum256(text)
}

// emptyPrefix returns the prompt cache key for an empty token sequence. It is the key of the first page of every
// request with the given CacheScope. The leading byte keeps it distinct from the results of followedBy.
func emptyPrefix(scope string) prefix { return sha256.Sum256([]byte("\x00" + scope)) }

// cache is the paged KV cache of one request.
type cache struct {
	scope  prefix
	pages  []*page
	places int // number of filled positions
}

// next returns the prompt cache key of the page that c's next token will go into. The key is a hash of all tokens
// before that page.
func (c *cache) next() prefix {
	if c.places == 0 {
		return c.scope
	}
	last := c.pages[len(c.pages)-1]
	if len(last.tokens) < pageTokens {
		return last.after
	}
	return last.after.followedBy(last.tokens)
}

// A pool allocates KV cache pages on demand, and also serves as the prompt cache: a page that no request uses keeps
// its contents for later prompts (see reuse) until its memory is needed. The scheduler limits how many pages are in
// use (see admitted).
type pool struct {
	size, head int // floats per page, and per position of one head
	most       int // maximum number of pages
	spare      int // maximum number of pages beyond the most that were ever in use

	made  int
	idle  list.List          // pages without users: first the empty ones, then the least recently used
	index map[prefix][]*page // all pages that are not empty, by page.after
}

// extend grows a request's KV cache c to one position per element of tokens, allocating pages as needed. tokens
// must start with the tokens that c already holds. The caller fills in the keys and values of the new positions.
func (p *pool) extend(c *cache, tokens []int) {
	for c.places < len(tokens) {
		if c.places%pageTokens == 0 {
			fresh := p.take()
			fresh.after = c.next()
			p.index[fresh.after] = append(p.index[fresh.after], fresh)
			c.pages = append(c.pages, fresh)
		}
		last, end := c.pages[len(c.pages)-1], min(nextPage(c.places), len(tokens))
		last.tokens = append(last.tokens, tokens[c.places:end]...)
		c.places = end
	}
}

// take returns an empty KV cache page with a reference count of 1. If the pool may not grow, it evicts the least
// recently used page that no request refers to.
func (p *pool) take() *page {
	if front := p.idle.Front(); front != nil {
		oldest := front.Value.(*page)
		if len(oldest.tokens) == 0 || p.idle.Len() > p.spare || p.made >= p.most {
			p.forget(oldest)
			p.hold(oldest)
			return oldest
		}
	}
	p.made++
	return &page{data: make([]float32, p.size), tokens: make([]int, 0, pageTokens), users: 1}
}

// forget empties KV cache page g and removes it from the prompt cache's index, so that no later prompt matches it.
func (p *pool) forget(g *page) {
	g.tokens = g.tokens[:0]
	p.index[g.after] = slices.DeleteFunc(p.index[g.after], func(other *page) bool { return other == g })
	if len(p.index[g.after]) == 0 {
		delete(p.index, g.after)
	}
}

// hold increments the reference count of KV cache page g, which protects the page from eviction.
func (p *pool) hold(g *page) {
	if g.users == 0 {
		p.idle.Remove(g.idle)
	}
	g.users++
}

// release empties a request's KV cache c and drops its references to its pages. Pages that become unused stay in
// the prompt cache. They are queued for eviction last page first, because a page is useless without the earlier
// ones.
func (p *pool) release(c *cache) {
	for _, g := range slices.Backward(c.pages) {
		g.users--
		if g.users == 0 {
			g.idle = p.idle.PushBack(g)
		}
	}
	c.pages, c.places = nil, 0
}
