package registry

import (
	"sync"

	"github.com/opencontainers/go-digest"
)

// maxCachedBytes limits the total size of the manifests and small blobs that a Repository caches.
const maxCachedBytes = 4 * maxDocumentBytes

// documents caches manifests and small blobs by their verified digests. A server that follows a tag reads the same
// ones at every poll, and registries count each GET of a manifest against a pull limit. Tags are still resolved
// each time, by HEAD, which is free.
type documents struct {
	mu    sync.Mutex
	texts map[digest.Digest][]byte
	bytes int
}

func (c *documents) get(d digest.Digest) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	text, ok := c.texts[d]
	return text, ok
}

func (c *documents) add(d digest.Digest, text []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.texts == nil || c.bytes+len(text) > maxCachedBytes { // the few documents in use are soon cached again
		c.texts, c.bytes = map[digest.Digest][]byte{}, 0
	}
	c.texts[d] = text
	c.bytes += len(text)
}
