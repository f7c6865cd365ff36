package transfer

import "time"

const (
	minPieceBytes = 16 << 10
	pieceTime     = 400 * time.Millisecond // how long a piece should occupy the link at most
	maxRoundTrip  = 700 * time.Millisecond // a satellite link's; any more is queueing
)

// A Pacer sizes the pieces of a transfer that sends one piece per round trip, on a connection that also carries
// control messages. A piece that is too large for the link delays those messages, or times out and is sent again.
type Pacer struct {
	bytes, limit int
	roundTrip    time.Duration // the shortest so far
}

// NewPacer returns a Pacer whose pieces start small and grow to at most limit bytes.
func NewPacer(limit int) *Pacer {
	return &Pacer{bytes: min(minPieceBytes, limit), limit: limit, roundTrip: maxRoundTrip}
}

// Bytes returns the size of the next piece.
func (p *Pacer) Bytes() int { return p.bytes }

// Observe records the time from sending or requesting a piece until the response.
func (p *Pacer) Observe(took time.Duration) {
	p.roundTrip = min(p.roundTrip, took)
	switch busy := took - p.roundTrip; {
	case busy < pieceTime/2:
		p.bytes *= 2
	case busy > pieceTime:
		p.bytes /= 2
	}
	p.bytes = min(max(p.bytes, minPieceBytes), p.limit)
}
