package tokens

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// bpe is byte-pair encoding (Sennrich, Haddow and Birch 2016). It splits a word into characters, and repeatedly
// merges adjacent pairs until no merge rule applies. A rule's position in the list of merges is called its rank,
// and the lowest rank is applied first.
type bpe struct {
	ids            map[string]int32
	merges         map[uint64]merge // keyed by the pair of token IDs
	ranks          int
	prefix, suffix string // prefix for all characters but the first; suffix for the last
	unknown        int32  // ID of the unknown token; if none, unknown characters are dropped
	fuse           bool   // consecutive unknown characters become one token
	whole          bool   // a word in the vocabulary is one token, regardless of the merges
	fallback       *byteTokens
	apart          bool // no token spans the start of a run of ▁
}

type merge struct{ rank, id int32 }

func pair(a, b int32) uint64 { return uint64(a)<<32 | uint64(b) }

// spaceSign stands for a space in SentencePiece's vocabularies.
const spaceSign = "▁"

func newBPE(f *modelFile, ids map[string]int32) (*bpe, error) {
	if f.Dropout != 0 {
		return nil, unknown("setting of BPE", "dropout")
	}
	m := &bpe{
		ids: ids, merges: make(map[uint64]merge, len(f.Merges)), ranks: len(f.Merges),
		prefix: or(f.Prefix, ""), suffix: f.Suffix,
		unknown: none, fuse: f.FuseUnknown, whole: f.IgnoreMerges, fallback: newByteTokens(f, ids),
	}
	if f.Unknown != nil {
		var ok bool
		if m.unknown, ok = ids[*f.Unknown]; !ok {
			return nil, lacks("unk_token", *f.Unknown)
		}
	}
	_, m.apart = ids[spaceSign]
	m.apart = m.apart && !m.whole && m.prefix == "" && m.suffix == ""
	for rank, p := range f.Merges {
		var found [3]int32
		for i, token := range [3]string{p[0], p[1], p[0] + strings.TrimPrefix(p[1], m.prefix)} {
			var ok bool
			if found[i], ok = ids[token]; !ok {
				return nil, lacks(fmt.Sprintf("merge %d", rank+1), token)
			}
		}
		m.merges[pair(found[0], found[1])] = merge{int32(rank), found[2]}
		if strings.HasPrefix(p[1], spaceSign) && !strings.HasSuffix(p[0], spaceSign) {
			m.apart = false
		}
	}
	return m, nil
}

// symbol is a token in the linked list that represents a word during BPE. Its id is none once it has been merged
// into the previous symbol.
type symbol struct {
	id, previous, next int32
	with               merge // the merge with the next symbol; its rank is none if there is no such merge
}

// encode appends the BPE tokens of word to the destination slice. It takes O(n log n) time for n characters.
func (m *bpe) encode(to []int, word string, w *workspace) []int {
	if m.whole {
		if id, ok := m.ids[word]; ok {
			return append(to, int(id))
		}
	}
	start := len(to)
	to = m.characters(to, word)
	n := int32(len(to) - start)
	if n < 2 {
		return to
	}
	symbols, waiting := sized(&w.symbols, int(n)), queue{heap: w.waiting[:0]}
	if int(n) > m.ranks/8 {
		waiting.later = make([][]int32, m.ranks)
	}
	offer := func(at int32) {
		s := &symbols[at]
		s.with.rank = none
		if s.next < n {
			if with, ok := m.merges[pair(s.id, symbols[s.next].id)]; ok {
				s.with = with
				waiting.push(with.rank, at)
			}
		}
	}
	for i := range n {
		symbols[i] = symbol{id: int32(to[start+int(i)]), previous: i - 1, next: i + 1}
	}
	for i := range n {
		offer(i)
	}
	for rank, at := waiting.pop(); rank != none; rank, at = waiting.pop() {
		s := &symbols[at]
		if s.id == none || s.with.rank != rank {
			continue
		}
		gone := &symbols[s.next]
		s.id, s.next, gone.id = s.with.id, gone.next, none
		if s.next < n {
			symbols[s.next].previous = at
		}
		if s.previous != none {
			offer(s.previous)
		}
		offer(at)
	}
	to = to[:start]
	for at := int32(0); at < n; at = symbols[at].next {
		to = append(to, int(symbols[at].id))
	}
	return to
}

// characters appends the token IDs of a word's individual characters to the destination slice. They are the input
// to the BPE merges.
func (m *bpe) characters(to []int, word string) []int {
	owed := false // an unknown token is pending, and may be fused with the following ones
	for at, r := range word {
		end := at + utf8.RuneLen(r)
		c := word[at:end]
		if at > 0 {
			c = m.prefix + c
		}
		if end == len(word) {
			c += m.suffix
		}
		id, known := m.ids[c]
		if !known && m.fallback.has(c) {
			to = m.fallback.encode(to, c)
			continue
		}
		if owed && (known || !m.fuse) {
			to = append(to, int(m.unknown))
		}
		if known {
			to = append(to, int(id))
		}
		owed = !known && m.unknown != none
	}
	if owed {
		to = append(to, int(m.unknown))
	}
	return to
}
