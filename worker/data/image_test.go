package data

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// moved is move in plain loops.
func (m Image) moved(channel []float32, down, right int) []float32 {
	out := make([]float32, len(channel))
	for y := range m.Height {
		for x := range m.Width {
			if fy, fx := y-down, x-right; fy >= 0 && fy < m.Height && fx >= 0 && fx < m.Width {
				out[y*m.Width+x] = channel[fy*m.Width+fx]
			}
		}
	}
	return out
}

func TestImagesMove(t *testing.T) {
	for _, m := range []Image{{1, 3, 4}, {1, 1, 1}, {1, 5, 2}} {
		for down := -6; down <= 6; down++ {
			for right := -6; right <= 6; right++ {
				got := counting(1, m.Height*m.Width).Values
				want := m.moved(got, down, right)
				m.move(got, down, right)
				if !slices.Equal(got, want) {
					t.Errorf("%v down %d, right %d: %v, want %v", m, down, right, got, want)
				}
			}
		}
	}
}

// Every place of the crop occurs about as often, and all channels move together.
func TestCrop(t *testing.T) {
	m := Image{2, 4, 4}
	crop := m.Crop(1, 1)
	seen := map[float32]int{}
	r := rand.New(rand.NewPCG(1, 1))
	for range 900 {
		row := [][]float32{{7}, counting(1, 32).Values}
		for i := range row[1] {
			row[1][i]++
		}
		crop(r, row)
		if a, b := row[1][5], row[1][16+5]; b != a+16 {
			t.Fatalf("channel 0 has %v where channel 1 has %v", a, b)
		}
		seen[row[1][5]]++
		if row[0][0] != 7 {
			t.Fatal("another input was changed")
		}
	}
	for pixel, n := range seen {
		if n < 50 || n > 150 {
			t.Errorf("pixel %v was in the middle %d times of 900, want about 100", pixel, n)
		}
	}
	if len(seen) != 9 {
		t.Errorf("%d places, want 9", len(seen))
	}
}

func TestFlip(t *testing.T) {
	m := Image{2, 2, 3}
	flipped := 0
	r := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		row := [][]float32{counting(1, 12).Values}
		m.Flip(0)(r, row)
		switch {
		case slices.Equal(row[0], []float32{2, 1, 0, 5, 4, 3, 8, 7, 6, 11, 10, 9}):
			flipped++
		case !slices.Equal(row[0], counting(1, 12).Values):
			t.Fatalf("flipped to %v", row[0])
		}
	}
	if flipped < 450 || flipped > 550 {
		t.Errorf("%d of 1000 were flipped, want half", flipped)
	}
}
