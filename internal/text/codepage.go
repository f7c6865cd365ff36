package text

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// alphabet is a candidate interpretation of non-UTF-8 bytes: a Windows code page, and the letters that some
// languages use in it. The candidates agree on some bytes, such as é, and differ on others: the byte for French è
// is Czech č.
type alphabet struct {
	page    *charmap.Charmap
	letters string
}

// alphabets lists the candidates for code page detection. Languages that often occur together in a table, as in
// place names, share an entry.
var alphabets = [...]alphabet{
	{charmap.Windows1252, "àáâãäåæçèéêëìíîïñòóôõöøùúûüÿßœ"},
	{charmap.Windows1252, "áðéíóúýþæö"},
	{charmap.Windows1250, "ąćęłńóśźż"},
	{charmap.Windows1250, "áäčďéěíľňóôőöřšťúůűüýž"},
	{charmap.Windows1250, "ăâîşţáéíóöőúüű"},
	{charmap.Windows1250, "čćđšžäöüß"},
	{charmap.Windows1254, "âçğıiîöşûü"},
}

const (
	symbols = "€‚„…†‡‰‹›‘“”•–—™¡¢£¤¥¦§¨©ª«¬®¯°±²³´µ¶¸¹º»¼½¾¿×÷" // plausible except between two letters
	within  = "\u00a0\u00ad’·"                                  // plausible anywhere in a word
)

// evidence collects what the words of a text reveal about its code page.
type evidence struct {
	dead  [len(alphabets)]bool
	used  [256]bool
	line  int    // line of the first word that is not UTF-8
	first string // that word

	utf8  int  // words that are UTF-8, and not ASCII
	pure  int  // non-UTF-8 words with no ASCII letter, as in Greek or Chinese
	mixed int  // non-UTF-8 words with ASCII letters
	upper bool // a byte is in the range where all Windows code pages have letters, unlike old Mac and DOS ones
}

// codePage detects the code page of a text that is not UTF-8. It returns an error if the result is ambiguous,
// because wrong letters would go unnoticed.
func codePage(f io.Reader) (string, error) {
	var e evidence
	in, line := bufio.NewReaderSize(f, blockSize), 1
	var word []byte
	for {
		b, err := in.ReadByte()
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		if err == nil && (b >= utf8.RuneSelf || isDigit(b) || isLetter(b)) && len(word) < 1<<10 {
			word = append(word, b)
			continue
		}
		e.add(word, line)
		if err != nil {
			return e.page()
		}
		word = word[:0]
		if b == '\n' {
			line++
		}
	}
}

func isDigit(b byte) bool { return b >= '0' && b <= '9' }

// isLetter reports whether b is a letter in ASCII or in most code pages.
func isLetter(b byte) bool { return b|0x20 >= 'a' && b|0x20 <= 'z' || b >= 0xc0 }

func (e *evidence) add(word []byte, line int) {
	high, latin := 0, false
	for _, b := range word {
		if b >= utf8.RuneSelf {
			high++
		} else {
			latin = latin || isLetter(b)
		}
	}
	switch {
	case high == 0:
		return
	case utf8.Valid(word):
		e.utf8++
		return
	case e.line == 0:
		e.line, e.first = line, string(word)
	}
	if latin {
		e.mixed++
	} else if high > 1 || isLetter(word[0]) {
		e.pure++
	}
	for i, b := range word {
		if b < utf8.RuneSelf {
			continue
		}
		e.used[b] = true
		e.upper = e.upper || b >= 0xc0
		for k, r := range alphabets {
			e.dead[k] = e.dead[k] || !r.fits(word, i)
		}
	}
}

// fits reports whether the character at byte i of word, decoded with r's code page, is plausible at that position
// in r's languages.
func (r alphabet) fits(word []byte, i int) bool {
	c := r.page.DecodeByte(word[i])
	beside := func(is func(byte) bool) (n int) {
		if i > 0 && is(word[i-1]) {
			n++
		}
		if i+1 < len(word) && is(word[i+1]) {
			n++
		}
		return n
	}
	switch {
	case strings.ContainsRune(r.letters, unicode.ToLower(c)):
		return beside(isDigit) == 0
	case strings.ContainsRune(within, c):
		return true
	}
	return strings.ContainsRune(symbols, c) && beside(isLetter) < 2
}

// page returns the code page in which all words of the text are plausible. It returns an error if there is none, or
// if the result is ambiguous.
func (e *evidence) page() (string, error) {
	if 10*e.utf8 > e.mixed+e.pure {
		return "", fmt.Errorf("line %d: %q is not UTF-8, but the rest of the file is: fix that line", e.line, e.first)
	}
	var found *charmap.Charmap
	several := e.pure > e.mixed
	letters := false
	for k, r := range alphabets {
		if e.dead[k] {
			continue
		}
		for i, used := range e.used {
			c := r.page.DecodeByte(byte(i))
			several = several || used && found != nil && found.DecodeByte(byte(i)) != c
			letters = letters || used && unicode.IsLetter(c)
		}
		found = r.page
	}
	if found == nil || several || letters && !e.upper {
		return "", fmt.Errorf("line %d: %q is not UTF-8, and its code page is ambiguous: "+
			"save the file as UTF-8, or name its encoding, such as windows-1252", e.line, e.first)
	}
	return found.String(), nil
}
