package plot

import (
	"math"
	"strings"
	"testing"
)

func TestBars(t *testing.T) {
	for _, c := range []struct {
		bars []Bar
		unit Unit
		want string
	}{
		{[]Bar{{"größe", 3}, {"b", -1}, {"c", math.NaN()}}, Number, "  größe    3    ━━━━━━\n  b       -1  ━━\n  c      NaN\n"},
		{[]Bar{{"a", 0.75}, {"b", 0.25}}, Percent, "  a  75.0 %  ━━━━━━━━━\n  b  25.0 %  ━━━\n"},
		{[]Bar{{strings.Repeat("x", 40), 0}}, Number, "  " + strings.Repeat("x", 27) + "…  0\n"},
	} {
		var got strings.Builder
		if err := DrawBars(&got, c.bars, c.unit, 22); err != nil || got.String() != c.want {
			t.Errorf("%v:\n%swant\n%s", err, &got, c.want)
		}
	}
}
