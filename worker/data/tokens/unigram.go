package tokens

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// unigram is SentencePiece's Unigram model (Kudo 2018). It uses the Viterbi algorithm to find the segmentation of a
// word with the highest total score.
type unigram struct {
	ids      map[string]int32
	trie     *trie
	scores   []float64
	unknown  int32
	penalty  float64 // the score of an unknown character
	fallback *byteTokens
}

// scored is an entry of a Unigram vocabulary, which tokenizer.json writes as ["text", score].
type scored struct {
	text  string
	score float64
}

// UnmarshalJSON rounds a score as Hugging Face's parser does: it converts the digits first, and then divides by a
// power of ten. The last bit matters, because it breaks ties between segmentations.
func (s *scored) UnmarshalJSON(file []byte) error {
	var number json.Number
	if err := json.Unmarshal(file, &[2]any{&s.text, &number}); err != nil {
		return err
	}
	digits, exponent, _ := strings.Cut(strings.ToLower(number.String()), "e")
	whole, fraction, _ := strings.Cut(digits, ".")
	power, _ := strconv.Atoi(exponent) // 0 if there is none
	var err error
	if s.score, err = strconv.ParseFloat(whole+fraction, 64); err != nil {
		return fmt.Errorf("the token %.40q has no score", s.text)
	}
	power -= len(fraction)
	if power < 0 {
		s.score /= math.Pow10(-power)
	} else {
		s.score *= math.Pow10(power)
	}
	return nil
}

func newUnigram(f *modelFile, tokens []scored, ids map[string]int32) (*unigram, error) {
	id := or(f.UnknownID, none)
	if id < 0 || id >= len(tokens) {
		return nil, errors.New("its Unigram model has no unk_id in the vocabulary: train it with an unk_token")
	}
	m := &unigram{ids: ids, trie: newTrie(ids), unknown: int32(id), fallback: newByteTokens(f, ids)}
	for _, t := range tokens {
		m.scores = append(m.scores, t.score)
	}
	m.penalty = slices.Min(m.scores) - 10
	return m, nil
}

// path holds the score and last token of the best segmentation of a prefix of a word.
type path struct {
	score      float64
	id, length int32
}

func (m *unigram) encode(to []int, word string, w *workspace) []int {
	best := sized(&w.paths, len(word)+1)
	clear(best)
	offer := func(start, end int, id int32, score float64) {
		score += best[start].score
		if best[end].length == 0 || score > best[end].score {
			best[end] = path{score, id, int32(end - start)}
		}
	}
	for start, r := range word {
		next, known := start+utf8.RuneLen(r), false
		for end, node := start+1, int32(0); end <= len(word); end++ {
			if node = m.trie.child(node, word[end-1]); node == none {
				break
			}
			if id := m.trie.values[node]; id != none {
				offer(start, end, id, m.scores[id])
				known = known || end == next
			}
		}
		if !known {
			offer(start, next, m.unknown, m.penalty)
		}
	}
	first := len(to)
	for end := len(word); end > 0; {
		id, start := best[end].id, end-int(best[end].length)
		for id == m.unknown && start > 0 && best[start].id == id {
			start -= int(best[start].length)
		}
		text := word[start:end]
		end = start
		if id == m.unknown {
			if known, ok := m.ids[text]; ok {
				id = known
			} else if m.fallback.has(text) {
				n := len(to)
				to = m.fallback.encode(to, text)
				slices.Reverse(to[n:])
				continue
			}
		}
		to = append(to, int(id))
	}
	slices.Reverse(to[first:])
	return to
}
