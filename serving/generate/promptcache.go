package generate

import "slices"

// The prompt cache is the set of all KV cache pages, whether a request holds them or not. The keys and values at a
// position depend only on the weights and on the tokens up to that position, so a request can take them from any
// page that has the same prefix, and gets the same bits as if it had computed them. Each Model has its own pages,
// and its weights never change.

// reuse extends a request's KV cache c with the longest prefix of tokens whose keys and values are in the prompt
// cache. It shares full pages. It copies from a page that matches only in part, or that another request is still
// filling.
func (p *pool) reuse(c *cache, tokens []int) {
	for c.places < len(tokens) {
		filled := c.places % pageTokens
		start := c.places - filled
		from, n := p.longest(c.next(), tokens[start:])
		switch {
		case n <= filled:
			return
		case n == pageTokens || n == len(from.tokens) && from.users == 0:
			p.adopt(c, from)
		default:
			p.extend(c, tokens[:start+n]) // if this evicts from, it is also the destination
			to := c.pages[len(c.pages)-1]
			for at := 0; at < p.size; at += pageTokens * p.head {
				copy(to.data[at+filled*p.head:at+n*p.head], from.data[at+filled*p.head:])
			}
		}
	}
}

// longest searches the cached pages with the key after, a hash of all preceding tokens. It returns the page whose
// tokens have the longest common prefix with tokens, and the length of that prefix. The page is nil if none
// matches.
func (p *pool) longest(after prefix, tokens []int) (best *page, most int) {
	for _, g := range p.index[after] {
		n := 0
		for n < min(len(tokens), len(g.tokens)) && tokens[n] == g.tokens[n] {
			n++
		}
		if n > most {
			best, most = g, n
		}
	}
	return best, most
}

// adopt appends page g from the prompt cache to a request's KV cache c, without copying. If c's last page is only
// partly filled, g replaces it, and must start with the same tokens.
func (p *pool) adopt(c *cache, g *page) {
	if c.places%pageTokens > 0 {
		last := len(c.pages) - 1
		own := c.pages[last]
		p.forget(own)
		own.users, own.idle = 0, p.idle.PushFront(own)
		c.pages = c.pages[:last]
	}
	p.hold(g)
	c.places = len(c.pages)*pageTokens + len(g.tokens)
	c.pages = append(c.pages, g)
}

// recall fills the KV cache of request s from the prompt cache. It leaves out the request's last token, which must
// still be run through the model to get its logits.
func (s *sequence) recall(p *pool) {
	s.reached = max(s.reached, s.cache.places)
	p.reuse(&s.cache, s.tokens[:len(s.tokens)-1])
	s.reused += max(0, s.cache.places-s.reached)
}

// follows reports whether s and leader are both about to compute the same position of the same prompt. If so, s can
// wait for a step and then take the result from the prompt cache.
func (s *sequence) follows(leader *sequence) bool {
	at := s.cache.places
	if at != leader.cache.places || at >= min(len(s.tokens), len(leader.tokens))-1 {
		return false
	}
	start := at - at%pageTokens
	return slices.Equal(s.tokens[start:at+1], leader.tokens[start:at+1]) && s.cache.next() == leader.cache.next()
}
