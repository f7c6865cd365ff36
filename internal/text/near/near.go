// Package near suggests corrections for mistyped names.
package near

import "strings"

// Nearest returns the name with the smallest edit distance to word, or "" if none is close enough. The distance
// must not exceed the given maximum, and must be less than half the name's length.
func Nearest(word string, names []string, most int) string {
	best := ""
	for _, name := range names {
		if n := Mistakes(word, name); n <= most && n < len(name)/2 {
			best, most = name, n-1
		}
	}
	return best
}

// Mistakes returns the case-insensitive edit distance between a and b, counting insertions, deletions,
// substitutions and swaps of adjacent letters.
func Mistakes(a, b string) int {
	a, b = strings.ToLower(a), strings.ToLower(b)
	var before []int // the row before the last
	last := make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			wrong := 1
			if a[i] == b[j] {
				wrong = 0
			}
			row[j+1] = min(last[j+1]+1, row[j]+1, last[j]+wrong)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		before, last = last, row
	}
	return last[len(b)]
}
