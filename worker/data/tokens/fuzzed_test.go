package tokens

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// The digests in testdata are of Hugging Face's answers. scripts/fixtures/tokens.py wrote them, and makes
// the same texts as this file.

var show = flag.String("show", "", "a `file` for the answers of the first block that differs")

const fuzzedTexts, block = 10_000, 200

func read(t testing.TB, name string) []byte {
	t.Helper()
	file, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// tinyFile is the tokenizer.json of a small tokenizer.
func tinyFile(t testing.TB, name string) []byte {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(read(t, name+".json.gz")))
	if err != nil {
		t.Fatal(err)
	}
	file, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func parsed(t testing.TB, file []byte) *Tokenizer {
	t.Helper()
	k, err := ParseTokenizer(file)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func tiny(t testing.TB, name string) *Tokenizer { return parsed(t, tinyFile(t, name)) }

// golden is the lines of a file of digests: a tokenizer's name, and its digests.
func golden(t testing.TB, name string) func(func(string, []string) bool) {
	return func(yield func(string, []string) bool) {
		for line := range strings.Lines(string(read(t, name))) {
			if fields := strings.Fields(line); !yield(fields[0], fields[1:]) {
				return
			}
		}
	}
}

// fuzzer makes texts of atoms.
type fuzzer struct {
	Words, Spaces, Ranges []string
	state                 uint64
}

func newFuzzer(t testing.TB) *fuzzer {
	var f fuzzer
	if err := json.Unmarshal(read(t, "atoms.json"), &f); err != nil {
		t.Fatal(err)
	}
	return &f
}

func (f *fuzzer) seed(k int) { f.state = uint64(k) * 0x9e3779b97f4a7c15 }

func (f *fuzzer) below(n int) int {
	f.state = f.state*6364136223846793005 + 1442695040888963407
	return int(f.state>>33) % n
}

func hex(s string) int {
	n, _ := strconv.ParseInt(s, 16, 32)
	return int(n)
}

func (f *fuzzer) text() string {
	var b strings.Builder
	for range f.below(25) {
		kind, among := f.below(10), f.Words
		if kind < 3 {
			low, high, _ := strings.Cut(f.Ranges[f.below(len(f.Ranges))], "-")
			for range 1 + f.below(5) {
				b.WriteRune(rune(hex(low) + f.below(hex(high)-hex(low)+1)))
			}
			continue
		}
		if kind < 6 {
			among = f.Spaces
		}
		atom := among[f.below(len(among))]
		if f.below(25) == 0 {
			atom = strings.Repeat(atom, 2+f.below(40))
		}
		b.WriteString(atom)
	}
	return b.String()
}

func (f *fuzzer) tokens(k *Tokenizer) []int {
	tokens := make([]int, f.below(8))
	for i := range tokens {
		tokens[i] = f.below(k.Size() + 2)
	}
	return tokens
}

// words are what the model gets to see. A small vocabulary's tokens would hide many a wrong cut.
func words(k *Tokenizer, text string) string {
	var all []string
	split(k.splitter.cuts, k.normalizer.apply(text), true, func(word string) {
		if k.splitter.bytes {
			word = toAlphabet(word)
		}
		all = append(all, word)
	})
	return strings.Join(all, "|")
}

func digest(answers []byte) string { return fmt.Sprintf("%.4x", sha256.Sum256(answers)) }

// compare checks words, tokens and decoded text of all fuzzed texts, and the text of random tokens.
func compare(t *testing.T, k *Tokenizer, digests []string) {
	f := newFuzzer(t)
	for b := range fuzzedTexts / block {
		if testsize.Small() && b > 2 {
			break
		}
		var answers []byte
		for i := b * block; i < (b+1)*block; i++ {
			f.seed(i)
			text := f.text()
			ids := k.Encode(text)
			answers = fmt.Appendf(answers, "%s\n%s\n%v\n%s\n%s\n", text, words(k, text), ids, k.Decode(ids...), k.Decode(f.tokens(k)...))
			if i%10 == 0 {
				answers = fmt.Appendf(answers, "%v\n%v\n", k.Pair(text, f.text()), k.Plain(text))
			}
		}
		if got := digest(answers); got != digests[b] {
			if *show != "" {
				if err := os.WriteFile(*show, answers, 0o600); err != nil {
					t.Error(err)
				}
			}
			t.Fatalf("block %d: digest %s, want %s: compare -show FILE with scripts/fixtures/tokens.py show", b, got, digests[b])
		}
	}
}

func TestFuzzedTextsAsHuggingFace(t *testing.T) {
	testsize.Long(t)
	for name, digests := range golden(t, "tiny.txt") {
		t.Run(name, func(t *testing.T) { compare(t, tiny(t, name), digests) })
	}
}

// Each character of the first two planes, and some of the others, is normalized and cut alike.
func TestEachCharacterAsHuggingFace(t *testing.T) {
	testsize.Long(t)
	if testsize.Race {
		t.Skip("one goroutine, and slow with the detector")
	}
	for name, digests := range golden(t, "characters.txt") {
		k := tiny(t, name)
		for _, d := range digests {
			start, want, _ := strings.Cut(d, ":")
			var answers []byte
			for low := hex(start); low < hex(start)+4096; low += 64 {
				if low >= 0xd800 && low < 0xe000 {
					continue
				}
				var text []rune
				for r := rune(low); r < rune(low+64); r++ {
					text = append(text, 'A', r, '1', r, '.', r, 0x323, ' ')
				}
				answers = fmt.Appendln(answers, words(k, string(text)))
			}
			if got := digest(answers); got != want {
				t.Errorf("%s: 4,096 characters from U+%s on: digest %s, want %s", name, start, got, want)
			}
		}
	}
}
