package data

import "math/rand/v2"

// Image describes the shape of the images in a column. Pixels are stored in channel, height, width (CHW) order.
type Image struct{ Channels, Height, Width int }

// Flip returns an augmentation that mirrors the image in the given input horizontally, with probability 0.5.
func (m Image) Flip(input int) Change {
	return func(r *rand.Rand, inputs [][]float32) {
		if r.Uint64()&1 == 0 {
			return
		}
		pixels := inputs[input]
		for ; len(pixels) > 0; pixels = pixels[m.Width:] {
			for i, j := 0, m.Width-1; i < j; i, j = i+1, j-1 {
				pixels[i], pixels[j] = pixels[j], pixels[i]
			}
		}
	}
}

// Crop returns a random-crop augmentation for the image in the given input. It pads each side with zeros and crops
// the image back to its size. border is the width of the padding in pixels, and so the largest shift on each axis.
func (m Image) Crop(input, border int) Change {
	return func(r *rand.Rand, inputs [][]float32) {
		down, right := r.IntN(2*border+1)-border, r.IntN(2*border+1)-border
		size := m.Height * m.Width
		for c := range m.Channels {
			m.move(inputs[input][c*size:(c+1)*size], down, right)
		}
	}
}

// move translates one channel of an image in place by down rows and right columns, and fills the vacated pixels
// with zeros. A downward shift starts with the last row, so that each row is read before it is overwritten.
func (m Image) move(channel []float32, down, right int) {
	for i := range m.Height {
		if down > 0 {
			i = m.Height - 1 - i
		}
		to := channel[i*m.Width : (i+1)*m.Width]
		from := i - down
		if from < 0 || from >= m.Height || right >= m.Width || -right >= m.Width {
			clear(to)
			continue
		}
		line := channel[from*m.Width : (from+1)*m.Width]
		if right >= 0 {
			copy(to[right:], line)
			clear(to[:right])
		} else {
			copy(to, line[-right:])
			clear(to[m.Width+right:])
		}
	}
}
