package vec

import "math/bits"

// Dropout sets each element of dst to 0 with probability p, and to x/(1−p) otherwise. The mask depends only on key
// and the element's index, so it is the same on every CPU.
func Dropout(dst, x []float32, key uint64, p float32) {
	if len(dst) > 0 {
		fastest.drop(dst, x[:len(dst)], key, p)
	}
}

func (l *level) drop(dst, x []float32, key uint64, p float32) {
	key0, key1, keep, scale := uint32(key), uint32(key>>32), (1-p)*(1<<24), 1/(1-p)
	whole := len(dst) &^ 31
	if whole > 0 {
		l.dropout(&dst[0], &x[0], key0, key1, keep, scale, whole)
	}
	dropFrom(whole, dst, x, key0, key1, keep, scale)
}

// dropFrom applies dropout to the elements from index first on.
func dropFrom(first int, dst, x []float32, key0, key1 uint32, keep, scale float32) {
	for i := first; i < len(dst); i++ {
		// In each group of 32 elements, the first 16 use the first output word and the others use the second.
		random, second := threefry(key0, key1, uint32(i/32*16+i%16), 0)
		if i%32 >= 16 {
			random = second
		}
		if float32(random>>8) < keep {
			dst[i] = x[i] * scale
		} else {
			dst[i] = 0
		}
	}
}

// threefry is Threefry-2×32 (Salmon et al. 2011, Parallel Random Numbers: As Easy as 1, 2, 3)
// with 13 rounds, the fewest that pass their tests.
func threefry(key0, key1, a, b uint32) (uint32, uint32) {
	key := [3]uint32{key0, key1, 0x1BD11BDA ^ key0 ^ key1}
	a, b = a+key0, b+key1
	for round := range uint32(13) {
		a += b
		b = bits.RotateLeft32(b, [8]int{13, 15, 26, 6, 17, 29, 16, 24}[round%8]) ^ a
		four := (round + 1) / 4
		if round%4 == 3 {
			a += key[four%3]
			b += key[(four+1)%3] + four
		}
	}
	return a, b
}
