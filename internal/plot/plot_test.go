package plot

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"math"
	"strings"
	"testing"
)

func wellFormed(t *testing.T, svg io.Reader) {
	t.Helper()
	for d := xml.NewDecoder(svg); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatalf("the SVG is not XML: %v", err)
		}
	}
}

func TestNamesOfLinesKeepApart(t *testing.T) {
	c := Chart{X: Axis{Name: "x"}, Y: Axis{Name: "y"}}
	for range 20 {
		c.Lines = append(c.Lines, Line{Name: "<a & b>\x01", Points: []Point{{0, 1}, {1, 1}}})
	}
	_, y, err := c.frame()
	if err != nil {
		t.Fatal(err)
	}
	at := c.places(y)
	for i := range at {
		if i > 0 && at[i]-at[i-1] < apart-1e-9 || at[i] > height-bottom {
			t.Errorf("names at %v", at)
		}
	}
	var svg bytes.Buffer
	if err := DrawSVG(&svg, c); err != nil {
		t.Fatal(err)
	}
	wellFormed(t, &svg)
}

func TestAxesAreMarkedAtRoundNumbers(t *testing.T) {
	for _, c := range []struct {
		axis   Axis
		values []float64
		want   string
	}{
		{Axis{Log: true, Unit: Micros}, []float64{3, 20000}, "1 µs 10 µs 100 µs 1 ms 10 ms 100 ms"},
		{Axis{Log: true, Unit: Powers}, []float64{1, 6}, "1 2 4 8"},
		{Axis{Log: true, Unit: Bytes}, []float64{1024}, "1 KiB 2 KiB"},
		{Axis{Unit: Percent, To: 1}, []float64{0.93, 0.99}, "0 % 20 % 40 % 60 % 80 % 100 %"},
		{Axis{}, []float64{0, 7}, "0 1 2 3 4 5 6 7"},
		{Axis{}, []float64{5}, "0 1 2 3 4 5"},
		{Axis{}, []float64{-7, -2}, "-7 -6 -5 -4 -3 -2"},
		{Axis{}, []float64{1, 1 + 1e-15}, "0.99 0.992 0.994 0.996 0.998 1 1.002 1.004 1.006 1.008 1.01"},
		{Axis{Unit: Count}, []float64{1, 1.2e6}, "0 200k 400k 600k 800k 1M 1.2M"},
	} {
		s, err := c.axis.scale(c.values, 0, 100)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, tick := range s.ticks {
			names = append(names, tick.name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%v: %s, want %s", c.values, got, c.want)
		}
	}
	for _, bad := range []float64{0, -1, math.NaN(), math.Inf(1)} {
		if _, err := (Axis{Name: "time", Log: true}).scale([]float64{1, bad}, 0, 1); err == nil || !strings.Contains(err.Error(), "time: can't draw") {
			t.Errorf("%v on a logarithmic axis: %v", bad, err)
		}
	}
}

func TestChartsShareADrawing(t *testing.T) {
	c := Chart{Title: "a", Lines: []Line{{Points: []Point{{0, 1}, {1, 2}}, Scattered: true}}}
	var svg bytes.Buffer
	if err := DrawGrid(&svg, 2, c, c, c); err != nil {
		t.Fatal(err)
	}
	if text := svg.String(); !strings.Contains(text, `viewBox="0 0 1800 1040"`) || strings.Count(text, "<circle") != 6 || strings.Contains(text, `<path class="l`) {
		t.Errorf("want three charts of two marks and no line each:\n%s", text)
	}
	wellFormed(t, &svg)
}

func TestText(t *testing.T) {
	c := Chart{Title: "loss", X: Axis{Name: "step"}, Lines: []Line{
		{Name: "down\x1b", Points: []Point{{0, 5}, {10, 0}}},
		{Name: "dots", Points: []Point{{0, 0}, {10, 5}}, Scattered: true},
	}}
	var text strings.Builder
	if err := DrawText(&text, c, Screen{Columns: 24, Rows: 6}); err != nil {
		t.Fatal(err)
	}
	want := `loss
5 ┤***                 o
4 ┤  *****
3 ┤      *****
2 ┤          *****
1 ┤              *****
0 ┤o                 ***
  └─────────────────────
   0   2   4   6   8  10
                    step
   * down   o dots
`
	if text.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &text, want)
	}
}
