package allreducebench

import (
	"fmt"
	"strconv"
	"strings"
)

// ParseSizes parses a list of byte sizes such as 4,64K,16M. Each must be a multiple of 4, the size of a float32.
func ParseSizes(list string) ([]int, error) {
	var sizes []int
	for _, text := range strings.Split(list, ",") {
		digits, shift := text, 0
		switch {
		case strings.HasSuffix(strings.ToUpper(text), "K"):
			digits, shift = text[:len(text)-1], 10
		case strings.HasSuffix(strings.ToUpper(text), "M"):
			digits, shift = text[:len(text)-1], 20
		}
		n, err := strconv.Atoi(digits)
		if err != nil || n < 1 || n > 1<<(40-shift) || n<<shift%4 != 0 {
			return nil, fmt.Errorf("-s %s: %q is not a size: want a multiple of 4 bytes, such as 4, 64K or 16M", list, text)
		}
		sizes = append(sizes, n<<shift)
	}
	return sizes, nil
}
