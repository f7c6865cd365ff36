package control

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Every rank needs the list of all members, so sending that list would cost n² bytes per generation. Instead, a
// client names the generation that it has, and the hub responds with the difference. The hub encodes each response
// once, however many clients ask for it, and compresses long ones.

const (
	// keptGenerations is the number of recent generations that a hub can send a difference from.
	keptGenerations = 8
	// compressFrom is the size in bytes from which a response is compressed.
	compressFrom = 16 << 10
	// gzipMagic begins a compressed response. JSON can't begin with it.
	gzipMagic = "\x1f\x8b"
)

// generationReplies builds and caches a hub's responses that carry a generation.
type generationReplies struct {
	mu      sync.Mutex
	recent  []rendezvous.Generation // oldest first
	encoded map[replyKey][]byte     // the responses that carry the last generation in recent
}

// A replyKey identifies one form of the response that carries a generation.
type replyKey struct {
	delta bool
	base  uint64
}

// encode returns the response that tells the sender of q about generation g.
func (r *generationReplies) encode(q watchRequest, g rendezvous.Generation) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.recent); n == 0 || r.recent[n-1].ID != g.ID {
		r.recent = append(slices.Delete(r.recent, 0, max(n+1-keptGenerations, 0)), g)
		r.encoded = map[replyKey][]byte{}
	}
	var base rendezvous.Generation
	if i := slices.IndexFunc(r.recent, func(o rendezvous.Generation) bool { return q.Has != nil && o.ID == *q.Has }); i >= 0 {
		base = r.recent[i]
	}
	key := replyKey{delta: q.Has != nil, base: base.ID}
	if data, ok := r.encoded[key]; ok {
		return data, nil
	}
	answer := reply{Generation: &g}
	if key.delta {
		answer = reply{Delta: new(rendezvous.Diff(base, g))}
	}
	data, err := encodeWithin(answer, maxAnswer)
	if err != nil {
		return nil, err
	}
	if key.delta && len(data) >= compressFrom {
		data = compress(data)
	}
	r.encoded[key] = data
	return data, nil
}

func compress(data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(data) // writes to memory can't fail
	_ = w.Close()
	return b.Bytes()
}

// decompress returns the JSON text of a response, which may be compressed.
func decompress(data []byte) ([]byte, error) {
	if !bytes.HasPrefix(data, []byte(gzipMagic)) {
		return data, nil
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	var text limitedBuffer
	_, err = io.Copy(&text, r)
	return text.data, err
}

// knownGeneration is the newest generation that a client has received.
type knownGeneration struct {
	mu  sync.Mutex
	gen rendezvous.Generation
}

// update replaces the known generation with g if g is newer, and returns the result.
func (k *knownGeneration) update(g rendezvous.Generation) rendezvous.Generation {
	k.mu.Lock()
	defer k.mu.Unlock()
	if g.ID > k.gen.ID {
		k.gen = g
	}
	return k.gen
}

// generation sends a request whose response may carry a generation. The result has ID 0 if it carries none.
func (c *Client) generation(ctx context.Context, subject string, after uint64, within time.Duration) (rendezvous.Generation, error) {
	base := c.known.update(rendezvous.Generation{})
	body, err := encode(watchRequest{After: after, Has: &base.ID})
	if err != nil {
		return rendezvous.Generation{}, err
	}
	r, err := c.request(ctx, subject, body, within)
	var g rendezvous.Generation
	switch {
	case err != nil:
		return g, err
	case r.Generation != nil: // from a launcher of 0.2.0 or earlier
		g = *r.Generation
	case r.Delta != nil:
		if g, err = r.Delta.Apply(base); err != nil {
			return g, fmt.Errorf("control: response from the launcher: %w", err)
		}
	}
	c.known.update(g)
	return g, nil
}
