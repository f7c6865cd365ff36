package topology

import "testing"

// A message is sent whole, in two pieces, or in as many maximum-size pieces as needed.
func TestPiece(t *testing.T) {
	const most = 256 << 10
	for _, x := range []struct{ bytes, piece, pieces int64 }{
		{0, most / 2, 1},
		{1, most / 2, 1},
		{most / 2, most / 2, 1},
		{most/2 + 1, most / 2, 2},
		{200 << 10, most / 2, 2},
		{most, most / 2, 2},
		{most + 4, 132 << 10, 2},
		{2 * most, most, 2},
		{2*most + 4, most, 3},
		{100 * most, most, 100},
	} {
		l := Links{PieceBytes: most}
		n, first, last := l.pieces(x.bytes)
		all := first
		if n > 1 {
			all += int64(n-2)*x.piece + last
		}
		if got := Piece(x.bytes, most); got != x.piece || int64(n) != x.pieces || all != x.bytes {
			t.Errorf("%d bytes: %v pieces of %d, %d in all; want %d of %d", x.bytes, n, got, all, x.pieces, x.piece)
		}
	}
}
