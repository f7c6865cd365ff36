package kernels

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestStream(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, l := range levels {
		for range 300 {
			n, at, from := r.IntN(1000), r.IntN(130), r.IntN(130)
			dst, src := make([]byte, at+n+100), make([]byte, from+n)
			for i := range src {
				src[i] = byte(1 + r.IntN(255))
			}
			l.stream(dst[at:at+n], src[from:])
			if !bytes.Equal(dst[at:at+n], src[from:]) || bytes.Count(dst, []byte{0}) != len(dst)-n {
				t.Fatalf("%s: %d bytes from %d to %d are copied wrongly, or elsewhere", l.name, n, from, at)
			}
		}
	}
	long := make([]byte, leastStreamed+1)
	for i := range long {
		long[i] = byte(i)
	}
	to := make([]byte, len(long)+1)
	Stream(to, long)
	if !bytes.Equal(to[:len(long)], long) || to[len(long)] != 0 {
		t.Error("Stream is wrong")
	}
}
