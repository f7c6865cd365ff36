package credentials

import (
	"context"
	"crypto/sha256"
	"os"
	"sync"
)

// cache holds the credentials Source in use for each bucket. WithCache attaches one to a context.
type cache struct {
	mu      sync.Mutex
	sources map[string]*Source
}

type cacheKey struct{}

// WithCache returns a context in which [Source.Cached] reuses one Source per bucket, so that reopening a bucket
// does not fetch new credentials. All sources must come from the same environment.
func WithCache(ctx context.Context) context.Context {
	return context.WithValue(ctx, cacheKey{}, &cache{sources: map[string]*Source{}})
}

// Cached returns the Source that ctx has cached for a bucket (see [WithCache]), if it has the same name as s and
// the credential files have not changed since. Otherwise it caches s and returns it.
func (s *Source) Cached(ctx context.Context, bucket string) *Source {
	c, ok := ctx.Value(cacheKey{}).(*cache)
	if !ok || s.fetch == nil {
		return s
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.sources[bucket]; old != nil && old.Name == s.Name && old.files == s.files {
		return old
	}
	c.sources[bucket] = s
	return s
}

// from records a checksum of the credential files that s reads, so that Cached can detect when they change. It
// returns s.
func (s *Source) from(paths ...string) *Source {
	h := sha256.New()
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
			text, _ := readSecret(path) // the refresh reports a file that can't be read
			h.Write([]byte(text))
		}
		h.Write([]byte{0})
	}
	h.Sum(s.files[:0])
	return s
}
