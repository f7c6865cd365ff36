package bytesize

import (
	"math"
	"testing"
)

func TestFormats(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Binary(0, Coarse), "0 B"},
		{Binary(600<<20, Coarse), "600 MiB"},
		{Binary(2<<30, Coarse), "2.0 GiB"},
		{Binary(1<<30-1, Coarse), "1.0 GiB"},
		{Binary(100_000_000, ThreeDigits), "95.4 MiB"},
		{Binary(1010<<10, ThreeDigits), "1010 KiB"},
		{Binary(5<<20/3, FourDigits), "1.667 MiB"},
		{Binary(-2048, FourDigits), "-2 KiB"},
		{Binary(uint64(math.MaxUint64), FourDigits), "16 EiB"},
		{Decimal(999, ThreeDigits), "999 B"},
		{Decimal(999_999, ThreeDigits), "1 MB"},
		{Decimal(1_540_000_000, Coarse), "1.5 GB"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
