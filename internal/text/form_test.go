package text

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"unicode/utf16"

	"golang.org/x/text/encoding/charmap"
)

// encode16 is a text in UTF-16.
func encode16(text string, big bool) string {
	var b strings.Builder
	for _, u := range utf16.Encode([]rune(text)) {
		if big {
			b.WriteString(string([]byte{byte(u >> 8), byte(u)}))
		} else {
			b.WriteString(string([]byte{byte(u), byte(u >> 8)}))
		}
	}
	return b.String()
}

func encode(t testing.TB, page *charmap.Charmap, text string) string {
	t.Helper()
	s, err := page.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const poem = "Über allen Gipfeln\nist Ruh, 🌲\n"

func TestDecodesWhatSystemsWrite(t *testing.T) {
	for name, file := range map[string]string{
		"UTF-8":                   poem,
		"with a mark":             "\ufeff" + poem,
		"UTF-16":                  "\xff\xfe" + encode16(poem, false),
		"UTF-16, big-endian":      "\xfe\xff" + encode16(poem, true),
		"UTF-16 without a mark":   encode16(poem, false),
		"big-endian, no mark":     encode16(poem, true),
		"line ends of an old Mac": strings.ReplaceAll(poem, "\n", "\r"),
	} {
		if got, err := Decode([]byte(file)); err != nil || string(got) != poem {
			t.Errorf("%s: %q (%v)", name, got, err)
		}
	}
	if got, err := Decode(nil); err != nil || len(got) != 0 {
		t.Errorf("an empty file: %q (%v)", got, err)
	}
}

// TestCodePages reads what makes sense in one code page only, and refuses the rest.
func TestCodePages(t *testing.T) {
	for text, page := range map[string]*charmap.Charmap{
		"Köln, Zürich, Málaga":                       charmap.Windows1252,
		"Où est la bibliothèque? Là, à côté du café": charmap.Windows1252,
		"it’s “free”, only £5 – call 0800":           charmap.Windows1252,
		"São Paulo, Conceição, Bragança, Évora":      charmap.Windows1252,
		"Malmö, Skåne, Gävle":                        charmap.Windows1252,
		"Příliš žluťoučký kůň úpěl ďábelské ódy":     charmap.Windows1250,
		"Zażółć gęślą jaźń":                          charmap.Windows1250,
		"Iğdır, Şanlıurfa, Çanakkale, Gümüşhane":     charmap.Windows1254,
	} {
		got, err := Decode([]byte(encode(t, page, text)))
		if err != nil || string(got) != text {
			t.Errorf("%q (%v), want %q", got, err, text)
		}
	}
	for text, page := range map[string]*charmap.Charmap{
		"Brno, Plzeň":       charmap.Windows1250, // or Plzeò
		"Győr":              charmap.Windows1250, // or Gyõr
		"Москва, Казань":    charmap.Windows1251,
		"sex: ж, м":         charmap.Windows1251,
		"Αθήνα":             charmap.Windows1253,
		"Köln, Zürich":      charmap.Macintosh,
		"Málaga, León":      charmap.CodePage850,
		"name\nfirst\nŁódź": charmap.Windows1250,
	} {
		got, err := Decode([]byte(encode(t, page, text)))
		if err == nil && string(got) != text {
			t.Errorf("%q became %q without a word", text, got)
		} else if err != nil && !strings.Contains(err.Error(), "is not UTF-8, and its code page is ambiguous") {
			t.Error(err)
		}
	}
	if _, err := Decode([]byte("Köln\nMálaga\nZ\xfcrich\n")); err == nil || !strings.Contains(err.Error(), `line 3: "Z\xfcrich" is not UTF-8, but the rest of the file is`) {
		t.Error(err)
	}
	// A user's word decides.
	f := strings.NewReader("Gy\xf5r")
	form, err := Survey(f, "cp1250")
	if err != nil {
		t.Fatal(err)
	}
	r, err := form.Open(f, Place{})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || string(got) != "Győr" {
		t.Errorf("%q (%v)", got, err)
	}
	if _, err := Survey(f, "klingon"); err == nil || !strings.Contains(err.Error(), `"klingon" is not a supported encoding`) {
		t.Error(err)
	}
}

// TestPlaces begins to read at each character of texts that fill several blocks.
func TestPlaces(t *testing.T) {
	text := strings.Repeat("Grüße an 🌲 und Öl\n", 9000)
	for _, file := range []string{text, "\ufeff" + text, "\xff\xfe" + encode16(text, false), encode(t, charmap.Windows1252, strings.ReplaceAll(text, "🌲", "~"))} {
		f := strings.NewReader(file)
		form, err := Survey(f, "")
		if err != nil {
			t.Fatal(err)
		}
		r, err := form.Open(f, Place{})
		if err != nil {
			t.Fatal(err)
		}
		whole, err := io.ReadAll(r)
		if err != nil || strings.ReplaceAll(string(whole), "~", "🌲") != text {
			t.Fatalf("%v: %d bytes, want %d (%v)", form, len(whole), len(text), err)
		}
		for at := 0; at < len(whole); at += 10007 {
			rest, err := form.Open(strings.NewReader(file), r.Place(int64(at)))
			if err != nil {
				t.Fatal(err)
			}
			got := make([]byte, min(100, len(whole)-at))
			if _, err := io.ReadFull(rest, got); err != nil || !bytes.Equal(got, whole[at:at+len(got)]) {
				t.Errorf("%v: %q at %d, want %q (%v)", form, got, at, whole[at:at+len(got)], err)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(poem))
	f.Add([]byte("\xff\xfe" + encode16(poem, false) + "\x00"))
	f.Add([]byte("Z\xfcrich\rK\xf6ln"))
	f.Fuzz(func(t *testing.T, file []byte) {
		text, err := Decode(file)
		if err == nil && !bytes.Equal(text, bytes.ToValidUTF8(text, nil)) {
			t.Errorf("%q became %q", file, text)
		}
	})
}
