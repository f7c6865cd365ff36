package tokens

import (
	"bytes"
	"slices"
	"strings"
)

// trie finds the keys that are prefixes of a text. Nodes are numbered breadth first from the root, 0, so the
// children of a node are consecutive.
type trie struct {
	labels   []byte  // the byte that leads to each node
	children []int32 // the children of node k are children[k] <= i < children[k+1]
	values   []int32 // of the key that ends at each node, or none
}

// none marks a missing ID, node or position.
const none = -1

func newTrie(values map[string]int32) *trie {
	type entry struct {
		key   string
		value int32
	}
	entries := make([]entry, 0, len(values))
	for key, value := range values {
		entries = append(entries, entry{key, value})
	}
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	t := &trie{labels: []byte{0}}
	for depth, level := 0, [][]entry{entries}; len(level) > 0; depth++ {
		var next [][]entry
		for _, below := range level {
			value := int32(none)
			if len(below) > 0 && len(below[0].key) == depth {
				value, below = below[0].value, below[1:]
			}
			t.values, t.children = append(t.values, value), append(t.children, int32(len(t.labels)))
			for len(below) > 0 {
				n, label := 1, below[0].key[depth]
				for n < len(below) && below[n].key[depth] == label {
					n++
				}
				t.labels, next, below = append(t.labels, label), append(next, below[:n]), below[n:]
			}
		}
		level = next
	}
	t.children = append(t.children, int32(len(t.labels)))
	return t
}

// child returns the child of node with label b, or none.
func (t *trie) child(node int32, b byte) int32 {
	first := t.children[node]
	if i := bytes.IndexByte(t.labels[first:t.children[node+1]], b); i >= 0 {
		return first + int32(i)
	}
	return none
}

// longest walks the trie from node along the bytes of s, and returns the value of the last key that it reaches and
// the number of bytes of s consumed up to that key. The length is 0 if it reaches no key.
func (t *trie) longest(node int32, s string) (value int32, length int) {
	for i := 0; i < len(s) && node != none; i++ {
		if node = t.child(node, s[i]); node != none && t.values[node] != none {
			value, length = t.values[node], i+1
		}
	}
	return value, length
}
