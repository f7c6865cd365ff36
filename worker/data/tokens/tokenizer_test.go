package tokens

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

// small is a tokenizer.json of few tokens, in which some fields are replaced.
func small(t testing.TB, changes string) []byte {
	t.Helper()
	fields := map[string]json.RawMessage{}
	for _, part := range []string{`"model": {"vocab": {"a": 0, "b": 1, "ab": 2}, "merges": ["a b"]}`, changes} {
		if err := json.Unmarshal([]byte("{"+part+"}"), &fields); err != nil {
			t.Fatal(err)
		}
	}
	file, err := json.Marshal(fields)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

var refusals = [][2]string{
	{`"normalizer": {"type": "Sequence", "normalizers": [{"type": "NFC"}, {"type": "Nmt"}]}`, "the normalizer, `Nmt`, is not supported"},
	{`"normalizer": {"type": "Replace", "pattern": {"Regex": "\\s+"}}`, "the pattern of Replace, `\\s+`, is not"},
	{`"normalizer": {"type": "Precompiled", "precompiled_charsmap": "/////wAAAAAA"}`, "precompiled_charsmap is damaged"},
	{`"pre_tokenizer": {"type": "UnicodeScripts"}`, "`UnicodeScripts`"},
	{`"pre_tokenizer": {"type": "Split", "pattern": {"Regex": "\\p{Lu}+\n"}, "behavior": "Isolated"}`, `the pattern of Split, "\\p{Lu}+\n", is not`},
	{`"pre_tokenizer": {"type": "Sequence", "pretokenizers": [{"type": "ByteLevel"}, {"type": "Digits"}]}`, "after ByteLevel, `Digits`"},
	{`"pre_tokenizer": {"type": "Metaspace", "replacement": ""}`, "want one character"},
	{`"pre_tokenizer": {"type": "Metaspace", "replacement": "_", "prepend_scheme": "last"}`, "`last`"},
	{`"pre_tokenizer": {"type": "Metaspace", "replacement": "_", "prepend_scheme": "first"}, "normalizer": {"type": "NFC"}`, "`first`"},
	{`"post_processor": {"type": "Other"}`, "the post_processor, `Other`"},
	{`"post_processor": {"type": "BertProcessing", "cls": ["c", 0], "sep": ["s", 3]}`, "adds token 3, but the vocabulary has 3"},
	{`"post_processor": {"type": "TemplateProcessing", "single": [{"SpecialToken": {"id": "<s>"}}]}`, `needs the token "<s>"`},
	{`"post_processor": {"type": "TemplateProcessing", "single": []}`, "exactly once"},
	{`"decoder": {"type": "CTC"}`, "the decoder, `CTC`"},
	{`"decoder": {"type": "Sequence", "decoders": [{"type": "Fuse"}, {"type": "WordPiece"}]}`, "after Fuse, `WordPiece`"},
	{`"decoder": {"type": "Strip", "content": " ", "start": 1}`, "`Strip`"},
	{`"model": {"type": "WordLevel", "vocab": {"a": 0}}`, "the model, `WordLevel`"},
	{`"model": {"vocab": {"a": 0}, "merges": [], "dropout": 0.1}`, "`dropout`"},
	{`"model": {"vocab": {"a": 0}, "merges": [["a", "a"]]}`, `its merge 1 needs the token "aa"`},
	{`"model": {"vocab": {"a": 0, "b": 0}, "merges": []}`, "two tokens have the id 0"},
	{`"model": {"vocab": {"a": 2000000000}, "merges": []}`, "want 0 to 16777215"},
	{`"model": {"vocab": {}, "merges": []}`, "its vocab is empty"},
	{`"model": {"type": "WordPiece", "vocab": {"a": 0}}`, `needs the token "[UNK]"`},
	{`"model": {"vocab": [["a", -1.5]], "unk_id": 1}`, "no unk_id"},
	{`"model": null`, "has no model"},
	{`"added_tokens": 5`, `is not a tokenizer.json (number at "added_tokens")`},
}

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
		t.Errorf("error %v, want one line with %s", err, want)
	}
}

func TestWhatIsNotKnownIsRefused(t *testing.T) {
	for _, c := range refusals {
		_, err := ParseTokenizer(small(t, c[0]))
		refused(t, err, c[1])
	}
	for _, c := range [][3]string{{"Isolated", "Removed", "behavior of Split, `Removed`"}, {`"invert":false`, `"invert":true`, "`invert`"}} {
		_, err := ParseTokenizer([]byte(strings.Replace(string(tinyFile(t, "qwen")), c[0], c[1], 1)))
		refused(t, err, c[2])
	}
}

func TestFilesAndFolders(t *testing.T) {
	file := small(t, "")
	for _, c := range []struct{ name, text, open, want string }{
		{"tokenizer.json", string(file), "", ""},
		{"mine.json", "\ufeff" + string(file), "mine.json", ""},
		{"tokenizer.json", string(file[:len(file)/2]), "", "tokenizer.json: is truncated"},
		{"vocab.txt", "a\n", "", "has vocab.txt but no tokenizer.json: create one in transformers"},
		{"tokenizer.model", "\n\x0e", "", "has tokenizer.model but no tokenizer.json"},
		{"vocab.txt", "a\n", "vocab.txt", "vocab.txt: want a tokenizer.json"},
		{"config.json", "{}", "", "has no tokenizer.json"},
		{"config.json", "{}", "other", "other: no such file"},
	} {
		folder := t.TempDir()
		if err := os.WriteFile(filepath.Join(folder, c.name), []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		k, err := ReadTokenizer(filepath.Join(folder, c.open))
		if c.want != "" {
			refused(t, err, c.want)
		} else if err != nil || !slices.Equal(k.Encode("aab"), []int{0, 2}) {
			t.Errorf("%s: %v, want the tokens 0 and 2", c.name, err)
		}
	}
}

func TestIDsAndTokens(t *testing.T) {
	k := parsed(t, small(t, `"added_tokens": [{"content": "<s>", "special": true}, {"content": "b"}]`))
	var all []string
	for id := -1; id <= k.Size(); id++ {
		all = append(all, k.Token(id))
		if back, ok := k.ID(k.Token(id)); ok != (id >= 0 && id < 4) || ok && back != id {
			t.Errorf("ID(Token(%d)) = %d, %v", id, back, ok)
		}
	}
	if want := []string{"", "a", "b", "ab", "<s>", ""}; !slices.Equal(all, want) {
		t.Errorf("tokens %q, want %q", all, want)
	}
}

func streamed(t *testing.T, k *Tokenizer, tokens []int) []string {
	t.Helper()
	s := k.Stream()
	var pieces []string
	for _, id := range tokens {
		pieces = append(pieces, s.Add(id))
	}
	pieces = append(pieces, s.Flush())
	if slices.ContainsFunc(pieces, func(p string) bool { return !utf8.ValidString(p) }) {
		t.Fatalf("tokens %v: pieces %q, want whole characters", tokens, pieces)
	}
	return pieces
}

func TestStreamIsDecodeInPieces(t *testing.T) {
	f := newFuzzer(t)
	for name := range golden(t, "tiny.txt") {
		k := tiny(t, name)
		for range 200 {
			tokens := k.Encode(f.text())
			if !k.decoder.fallback {
				tokens = append(tokens, f.tokens(k)...)
			}
			if got, want := strings.Join(streamed(t, k, tokens), ""), k.Decode(tokens...); got != want {
				t.Fatalf("%s: tokens %v: pieces make %q, want %q", name, tokens, got, want)
			}
		}
	}
}

// A character comes with its last byte, and one that is cut off doesn't spoil those before it.
func TestStreamHoldsNothingBack(t *testing.T) {
	for name, token := range map[string]func(b byte) string{
		"gpt2":   func(b byte) string { return string(alphabet[b]) },
		"llama2": func(b byte) string { return fmt.Sprintf("<0x%02X>", b) },
	} {
		k := tiny(t, name)
		var tokens []int
		for _, b := range []byte("\n€\xe2") {
			id, _ := k.ID(token(b))
			tokens = append(tokens, id)
		}
		if got, want := streamed(t, k, tokens), []string{"\n", "", "", "€", "", "\ufffd"}; !slices.Equal(got, want) {
			t.Errorf("%s: pieces %q, want %q", name, got, want)
		}
	}
}

func TestGoroutinesShareATokenizer(t *testing.T) {
	for _, name := range []string{"llama3", "t5"} {
		alone, shared := tiny(t, name), tiny(t, name)
		var texts []string
		var want [][]int
		for f := newFuzzer(t); len(texts) < 300; {
			texts = append(texts, f.text())
			want = append(want, alone.Plain(texts[len(want)]))
		}
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				for i, text := range texts {
					got := shared.Plain(text)
					if !slices.Equal(got, want[i]) {
						t.Errorf("%s: %q is %v, want %v", name, text, got, want[i])
					}
					clear(got) // they are the caller's
				}
			})
		}
		all.Wait()
	}
}

func TestTextFileIntoWindows(t *testing.T) {
	const text = "the light\nof a café\n"
	k := tiny(t, "llama3")
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	want := k.Plain(text)
	for _, file := range []string{text, "\ufeffthe light\r\nof a café\r\n", "the light\nof a caf\xe9\n", string(wide)} {
		a, err := k.Text(write(t, []byte(file)))
		if err != nil {
			t.Fatal(err)
		}
		_, next, err := Windows{Tokens: a, Length: len(want) - 1, Vocabulary: k.Size()}.Columns()
		if err != nil {
			t.Fatal(err)
		}
		got := make([]float32, next.Width())
		if err := next.Read(0, got); err != nil || fmt.Sprint(got) != fmt.Sprint(want[1:]) || a.Len() != len(want) {
			t.Errorf("%q: %v of %d tokens, %v, want %v", file, got, a.Len(), err, want[1:])
		}
	}
	_, err := k.Text(write(t, nil))
	refused(t, err, "file: contains no text")
	_, err = k.Text("missing.txt")
	refused(t, err, "data file missing.txt: no such file")
}

func TestPadded(t *testing.T) {
	k := parsed(t, small(t, `"added_tokens": [{"content": "["}, {"content": "]"}], "post_processor": {"type": "BertProcessing", "cls": ["[", 3], "sep": ["]", 4]}`))
	texts := []string{"", "ab", "baa", "bbaaaa"}
	column, err := k.Padded(texts, 5, 9)
	if err != nil || column.Len() != len(texts) {
		t.Fatal(column, err)
	}
	for i, want := range [][]float32{{3, 4, 9, 9, 9}, {3, 2, 4, 9, 9}, {3, 1, 0, 0, 4}, {3, 1, 1, 0, 4}} {
		got := make([]float32, column.Width())
		if err := column.Read(i, got); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q is %v, %v, want %v", texts[i], got, err, want)
		}
	}
	_, err = k.Padded(texts, 2, 0)
	refused(t, err, "want at least 3")
	_, err = k.Padded(texts, 5, -1)
	refused(t, err, "pad_token_id")
	_, err = k.Padded(nil, 5, 0)
	refused(t, err, "no texts")
}

// inRange checks that a tokenizer makes only tokens that it has, and only UTF-8 of them.
func inRange(t *testing.T, k *Tokenizer, text string) {
	tokens := k.Pair(text, text)
	if slices.ContainsFunc(tokens, func(id int) bool { return id < 0 || id >= k.Size() }) {
		t.Fatalf("%q is %v, want tokens below %d", text, tokens, k.Size())
	}
	streamed(t, k, tokens)
}

func FuzzTokenizerFile(f *testing.F) {
	for _, c := range refusals {
		f.Add(small(f, c[0]), "ab a")
	}
	f.Add(small(f, `"normalizer": {"type": "Precompiled", "precompiled_charsmap": "DAAAAACAAQBhDQAAAAAAgGIA"}`), "ab")
	f.Add(small(f, `"model": {"vocab": [["?", 0], ["a", -1.5], ["", 1e3]], "unk_id": 0, "byte_fallback": true}`), "aéa")
	f.Add(small(f, `"model": {"type": "WordPiece", "vocab": {"[UNK]": 0, "a": 1, "##b": 2}}, "decoder": {"type": "WordPiece"}`), "abb")
	f.Add(small(f, `"added_tokens": [{"content": " ", "lstrip": true, "rstrip": true}], "pre_tokenizer": {"type": "ByteLevel"}`), "a  b")
	f.Fuzz(func(t *testing.T, file []byte, text string) {
		if k, err := ParseTokenizer(file); err == nil {
			inRange(t, k, text)
		} else {
			refused(t, err, "")
		}
	})
}

func FuzzEncode(f *testing.F) {
	var all []*Tokenizer
	for name := range golden(f, "tiny.txt") {
		all = append(all, tiny(f, name))
	}
	lossless := []*Tokenizer{tiny(f, "gpt2"), tiny(f, "llama3")}
	for texts, i := newFuzzer(f), 0; i < 10; i++ {
		f.Add(texts.text())
	}
	f.Add("a\xff\xe2\x82 \x00")
	f.Fuzz(func(t *testing.T, text string) {
		for _, k := range all {
			inRange(t, k, text)
		}
		if strings.Contains(text, "<") { // special tokens are left out
			return
		}
		for _, k := range lossless {
			// The added token Café is decoded as if it were written in the alphabet of bytes, as in Hugging Face's library.
			if got := k.Decode(k.Encode(text)...); got != strings.ToValidUTF8(text, "\ufffd") && !strings.Contains(text, "Café") {
				t.Fatalf("%q comes back as %q", text, got)
			}
		}
	})
}

// A merge may make a pair whose rank is lower than its own, which then goes before all that wait.
func TestLowerRankGoesFirstInALongWord(t *testing.T) {
	k := parsed(t, small(t, `"model": {"vocab": {"a": 0, "b": 1, "ab": 2, "aba": 3}, "merges": ["ab a", "a b"]}`))
	if got, want := k.Plain(strings.Repeat("abab", 500)), slices.Repeat([]int{3, 1}, 500); !slices.Equal(got, want) {
		t.Errorf("tokens %v, want 3 and 1 in turn", got)
	}
}
