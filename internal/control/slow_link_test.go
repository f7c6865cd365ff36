package control

import (
	"crypto/sha256"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestFetchFitsItsPiecesToTheLink(t *testing.T) {
	file := content{data: make([]byte, 4<<20)}
	for _, link := range []struct {
		bytesPerSecond, maxPieces int
		roundTrip                 time.Duration
	}{{2.5e6 / 8, 70, time.Millisecond}, {1e9, 12, time.Millisecond}, {1e8, 12, 600 * time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			pieces, longest := 0, time.Duration(0)
			err := fetch(fmt.Sprintf("%x", sha256.Sum256(file.data)), io.Discard, func(body []byte) ([]byte, error) {
				q, _ := decode[fileRequest](body)
				piece, err := file.piece(q)
				took := link.roundTrip + time.Duration(len(piece))*time.Second/time.Duration(link.bytesPerSecond)
				pieces, longest = pieces+1, max(longest, took)
				<-time.After(took)
				return piece, err
			})
			if err != nil || pieces > link.maxPieces || longest > time.Second {
				t.Errorf("%+v: %d pieces that took up to %v, error %v", link, pieces, longest, err)
			}
		})
	}
}
