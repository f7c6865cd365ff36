package generate

// chunkRows is the number of prompt tokens processed per step (chunked prefill). A larger chunk would gain little
// throughput, and would delay the requests that are decoding.
const chunkRows = 64

// limits are the resources that the scheduler may use in one decoding step.
type limits struct {
	streams int // maximum requests per step
	chunk   int // maximum prompt tokens per step
	pages   int // maximum KV cache pages over all requests

	reuse bool // the prompt cache is on
	spare int  // pages that may be allocated for the prompt cache alone
}

// progress holds a request's number of tokens so far (prompt and generated), and how many of them are in its KV
// cache.
type progress struct{ known, cached int }

// admitted returns how many of the requests, which must be ordered oldest first, take part in the next decoding
// step. The remaining requests wait and give up their KV caches. A page that requests share counts for each of them.
//
// Memory is not reserved for tokens that may never be generated. When it runs out, the newest request is preempted
// and recomputes its cache later (Kwon et al. 2023, PagedAttention). It resumes only after an older request has
// finished, and the oldest request always makes progress.
func admitted(requests []progress, l limits) int {
	pages := 0
	for i, r := range requests {
		pages += pagesFor(r.known)
		if i == l.streams || pages > l.pages {
			return i
		}
	}
	return len(requests)
}

// schedule plans one decoding step for the admitted requests. For each, it appends to rows the number of its tokens
// to process in this step, which may be 0.
func schedule(rows []int, requests []progress, l limits) []int {
	prompts := 0
	for _, r := range requests {
		if open := r.known - r.cached; open <= 1 {
			rows = append(rows, open)
		} else {
			rows, prompts = append(rows, 0), prompts+1
		}
	}
	// Prompts get equal shares first, so that a short prompt is not stuck behind a long one. The oldest get the
	// remainder.
	left := l.chunk
	for _, share := range [...]int{l.chunk / max(prompts, 1), l.chunk} {
		for i := range rows {
			more := min(requests[i].known-requests[i].cached-rows[i], share, left)
			rows[i], left = rows[i]+more, left-more
		}
	}
	return rows
}
