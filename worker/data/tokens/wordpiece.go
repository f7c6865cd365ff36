package tokens

import "unicode/utf8"

// wordPiece is BERT's model (Devlin et al. 2019). It greedily takes the longest token that is a prefix of the word,
// and repeats on the rest.
type wordPiece struct {
	trie    *trie
	within  int32 // trie node of the ## prefix, which marks all tokens of a word but the first
	unknown int32 // replaces a whole word that can't be tokenized
	longest int   // words with more characters are unknown
}

func newWordPiece(f *modelFile, ids map[string]int32) (*wordPiece, error) {
	m := &wordPiece{trie: newTrie(ids), longest: or(f.LongestWord, 100)}
	name, ok := or(f.Unknown, "[UNK]"), false
	if m.unknown, ok = ids[name]; !ok {
		return nil, lacks("unk_token", name)
	}
	for _, b := range []byte(or(f.Prefix, "##")) {
		if m.within = m.trie.child(m.within, b); m.within == none {
			break
		}
	}
	return m, nil
}

func (m *wordPiece) encode(to []int, word string, _ *workspace) []int {
	if utf8.RuneCountInString(word) > m.longest {
		return append(to, int(m.unknown))
	}
	start := len(to)
	for node := int32(0); word != ""; node = m.within {
		id, n := m.trie.longest(node, word)
		if n == 0 {
			return append(to[:start], int(m.unknown))
		}
		to, word = append(to, int(id)), word[n:]
	}
	return to
}
