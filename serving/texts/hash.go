package texts

import (
	"hash/fnv"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// The hash function and word-splitting rule that Hash implements, as they are named in a bundle's Hashing.
const (
	FNV1a = "fnv1a-64"
	Words = "lower case; a to z, 0 to 9, $ ! % ' - and all beyond ASCII; the first word's pair has nothing before the space"
)

// hashes reports whether [Hash] implements the feature hashing settings in h.
func hashes(h bundle.Hashing) bool {
	return h.Function == FNV1a && h.Words == Words && h.Buckets > 1 && len(h.NGrams) > 0 && slices.Min(h.NGrams) > 0 && slices.Max(h.NGrams) <= maxWords
}

// maxWords is the maximum number of words in an n-gram for feature hashing.
const maxWords = 100

// Hash applies feature hashing to text. It hashes each n-gram to a bucket number, and stores the distinct numbers
// in the destination slice in order of first occurrence. It stops when the slice is full.
func Hash(text string, h bundle.Hashing, to []int) {
	longest := slices.Max(h.NGrams)
	last := make([]string, longest) // the most recent words, newest last
	seen := make(map[uint64]bool)
	found := 0
	for word := range strings.FieldsFuncSeq(strings.ToLower(text), notWord) {
		last = append(last[1:], word)
		for _, n := range h.NGrams {
			sum := fnv.New64a()
			_, _ = sum.Write([]byte(strings.Join(last[longest-n:], " ")))
			bucket := 1 + sum.Sum64()%uint64(h.Buckets-1)
			if seen[bucket] {
				continue
			}
			if found == len(to) {
				return
			}
			seen[bucket] = true
			to[found] = int(bucket)
			found++
		}
	}
}

// notWord reports whether r separates words. Words consist of letters, digits and some punctuation that is common
// in spam.
func notWord(r rune) bool {
	return !(r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r > 127 || strings.ContainsRune("$!%'-", r))
}
