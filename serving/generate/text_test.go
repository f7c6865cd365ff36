package generate

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// However a text is cut into tokens, the pieces are what comes before its first stop word, and no
// more is held back than could become one.
func TestStopWords(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	word := func(n int) (s string) {
		for range n {
			s += []string{"a", "b", "é"}[r.IntN(3)]
		}
		return s
	}
	for range 2000 {
		stops := []string{word(2 + r.IntN(4)), word(1 + r.IntN(6))}
		x, all := text{stops: [][]byte{[]byte(stops[0]), []byte(stops[1])}}, ""
		for i, stopped := 0, false; i < 8 && !stopped; i++ {
			token := word(r.IntN(4))
			all += token
			stopped = x.add(token, i == 7)
			stop, held := len(all), len(all)
			for _, s := range stops {
				if at := strings.Index(all, s); at >= 0 {
					stop = min(stop, at)
				}
				for n := range len(s) {
					if i < 7 && strings.HasSuffix(all, s[:n]) {
						held = min(held, len(all)-n)
					}
				}
			}
			want, got := all[:held], ""
			if stop < len(all) {
				want = all[:stop]
			}
			for p := 0; x.piece(p) != nil; p++ {
				got += string(x.piece(p))
			}
			if got != want || stopped != (stop < len(all)) {
				t.Fatalf("%q with stop words %q: %q, stopped %t; want %q", all, stops, got, stopped, want)
			}
		}
	}
}
