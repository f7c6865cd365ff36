package generate

// chunkRows is how many tokens of prompts a step takes. More would gain little speed, and
// the requests that are writing wait for each step.
const chunkRows = 64

// limits are what a step may use.
type limits struct {
	streams int // requests
	chunk   int // rows for prompts
	pages   int // of all caches
}

// progress is how far a request has come: so many of its tokens are known, and so many are in its cache.
type progress struct{ known, cached int }

// schedule decides on a step. Requests come oldest first. It appends to rows how many tokens each
// of the first few computes, which may be none. All later ones wait, and give up their caches.
//
// Memory is not set aside for tokens that may never come. When it runs out, the youngest request
// computes its cache again later (Kwon et al. 2023, PagedAttention). That happens only after an older
// one has ended, and the oldest always goes on.
func schedule(rows []int, requests []progress, l limits) []int {
	pages, prompts := 0, 0
	for _, r := range requests[:min(len(requests), l.streams)] {
		pages += pagesFor(r.known)
		if pages > l.pages {
			break
		}
		if r.known-r.cached == 1 {
			rows = append(rows, 1)
		} else {
			rows, prompts = append(rows, 0), prompts+1
		}
	}
	// Prompts get equal shares first, so that a short one passes a long one. The oldest get the rest.
	left := l.chunk
	for _, share := range [...]int{l.chunk / max(prompts, 1), l.chunk} {
		for i := range rows {
			more := min(requests[i].known-requests[i].cached-rows[i], share, left)
			rows[i], left = rows[i]+more, left-more
		}
	}
	return rows
}
