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

// A prefix identifies a cache scope and a whole number of pages of tokens. It is a cryptographic hash, so that no
// prompt can be crafted to match the pages of another.
type prefix [sha256.Size]byte

// followedBy returns the prefix that consists of p and one more page of tokens.
func (p prefix) followedBy(tokens []int) prefix {
	text := append(make([]byte, 0, 1+len(p)+4*pageTokens), 1)
	text = append(text, p[:]...)
	for _, token := range tokens {
		text = binary.LittleEndian.AppendUint32(text, uint32(token))
	}
	return sha256.Sum256(text)
}

// emptyPrefix returns the prefix that precedes the first page of every request in a scope. The leading byte keeps
// it distinct from the results of followedBy.
func emptyPrefix(scope string) prefix { return sha256.Sum256([]byte("\x00" + scope)) }

// cache is the paged KV cache of one request.
type cache struct {
	scope  prefix
	pages  []*page
	places int // number of filled positions
}

// next returns the prefix of the page that holds, or will hold, c's first unfilled position.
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

// A pool allocates KV cache pages on demand. A page that no request holds keeps its contents for later prompts (see
// reuse) until its memory is needed. The function admitted limits how many pages are in use.
type pool struct {
	size, head int // floats per page, and per position of one head
	most       int // maximum number of pages
	spare      int // maximum number of pages beyond the most that were ever in use

	made  int
	idle  list.List          // pages without users: first the empty ones, then the least recently used
	index map[prefix][]*page // all pages that are not empty, by page.after
}

// extend makes c cover tokens, which must start with the tokens that it already covers. The caller fills in the keys
// and values of the new positions.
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

// take returns an empty page with one user. It evicts an idle page if the pool may not grow.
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

// forget empties a page, so that no prompt matches it.
func (p *pool) forget(g *page) {
	g.tokens = g.tokens[:0]
	p.index[g.after] = slices.DeleteFunc(p.index[g.after], func(other *page) bool { return other == g })
	if len(p.index[g.after]) == 0 {
		delete(p.index, g.after)
	}
}

// hold adds a user to a page.
func (p *pool) hold(g *page) {
	if g.users == 0 {
		p.idle.Remove(g.idle)
	}
	g.users++
}

// release gives up all of c's pages. The last page is evicted first, because a page is useless without the earlier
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
