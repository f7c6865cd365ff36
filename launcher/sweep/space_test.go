package sweep

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestArguments(t *testing.T) {
	for _, x := range []struct{ typed, first, last, names string }{
		{"--lr 0.001..1log --hidden 64,128,256", "--lr 0.001 --hidden 64", "--lr 1 --hidden 256", "hidden lr"},
		{"--n=1..8 -b -3..-1", "--n=1 -b -3", "--n=8 -b -1", "b n"},
		{"--v opt.lr=1e-5..1e-1log", "--v opt.lr=1e-05", "--v opt.lr=0.1", "opt.lr"},
		{"--set a=1,b=2", "--set a=1", "--set b=2", "set"},
		{`--layers 64\,64,8\,8 --keep a\,b --rows 1\..5`, "--layers 64,64 --keep a,b --rows 1..5", "--layers 8,8 --keep a,b --rows 1..5", "layers"},
		{`../data 1/../2 a..b C:\x .. x,y`, `../data 1/../2 a..b C:\x .. x`, `../data 1/../2 a..b C:\x .. y`, "argument 6"},
		{"--x 1,2 --x 3,4 --save m{trial}", "--x 1 --x 3 --save m7", "--x 2 --x 4 --save m7", "x x (argument 4)"},
		{"--v --fast,--slow", "--v --fast", "--v --slow", "argument 2"},
	} {
		s, err := parseSpace(strings.Fields(x.typed))
		if err != nil {
			t.Errorf("%s: %v", x.typed, err)
			continue
		}
		at := func(u float64) point { return slices.Repeat(point{u}, len(s.dims)) }
		first, last := strings.Join(s.arguments(at(0), 7), " "), strings.Join(s.arguments(at(1), 7), " ")
		names := strings.Join(slices.Sorted(maps.Keys(s.settings(at(0)))), " ")
		if first != x.first || last != x.last || names != x.names {
			t.Errorf("%s: from %q to %q, named %q; want from %q to %q, named %q", x.typed, first, last, names, x.first, x.last, x.names)
		}
	}
}

func TestSpacesAroundItemsAreDropped(t *testing.T) {
	for word, want := range map[string]string{"0.01, 0.1": "one of 0.01 | 0.1", ` a b ,c\, d `: "one of a b | c, d"} {
		if a, _, err := parseAxis(word); err != nil || a.String() != want {
			t.Errorf("%q: %v, %v; want %s", word, a, err, want)
		}
	}
}

func TestRangesThatMakeNoSense(t *testing.T) {
	for word, want := range map[string]string{
		"1..1": "less than", "2..1": "less than", "0..1log": "above 0", "-1.0..1log": "above 0",
		"1..": "invalid range", "..5": "invalid range", "1...5": "invalid range", ".1...5": "invalid range", "0.1..1lg": "invalid range", "1..2..3": "invalid range", "1..inf": "invalid range",
		"1..1e999": "out of range", "1..9999999999999999": "out of range",
		"1,,2": "empty", "1,": "empty", "1, ": "empty", "1, 1": "twice", "5, 1..3": "both", "64,64": "twice", "1..3,5": "both", "fixed": "nothing to search",
	} {
		if _, err := parseSpace([]string{"--x", word}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", word, err, want)
		}
	}
}

func TestValuesAreSpreadEvenly(t *testing.T) {
	for word, want := range map[string]string{
		"1..4": "1 1 2 2 3 3 4 4", "a,b": "a a a a b b b b", "0.0..16": "1 3 5 7 9 11 13 15",
		"1.0..1e16log": "10 1000 100000 1e+07 1e+09 1e+11 1e+13 1e+15",
		"0.99..0.9916": "0.9901 0.9903 0.9905 0.9907 0.9909 0.9911 0.9913 0.9915",
	} {
		a, _, err := parseAxis(word)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for i := range 8 {
			got = append(got, a.value((float64(i)+0.5)/8))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", word, got, want)
		}
	}
}

func FuzzAxis(f *testing.F) {
	for _, word := range []string{"0.001..1log", "1..8", "-1e308..1e308", "5e-324..1e-323log", "1..1000000000000000log", "0.3..0.30000000000000004", `a\,b,c`, `1\..2`, "../x"} {
		f.Add(word, uint16(0), uint16(40000))
	}
	f.Fuzz(func(t *testing.T, word string, i, j uint16) {
		if !strings.Contains(word, `\`) {
			escaped := strings.NewReplacer(",", `\,`, "..", `\..`).Replace(word)
			if a, literal, err := parseAxis(escaped); a != nil || literal != word || err != nil {
				t.Fatalf("%q is read as %v, %q, %v; want %q", escaped, a, literal, err, word)
			}
		}
		a, _, err := parseAxis(word)
		if a == nil || err != nil {
			return
		}
		lower, upper := a.value(float64(min(i, j))/65535), a.value(float64(max(i, j))/65535)
		if a.choices != nil {
			if !slices.Contains(a.choices, lower) {
				t.Fatalf("%q gives %q", word, lower)
			}
			return
		}
		_, notWhole := strconv.ParseInt(lower, 10, 64)
		if x, y := parsed(lower), parsed(upper); !(a.low <= x && x <= a.high && a.low <= y && y <= a.high) || a.whole && notWhole != nil {
			t.Fatalf("%q gives %s and %s", word, lower, upper)
		}
	})
}
