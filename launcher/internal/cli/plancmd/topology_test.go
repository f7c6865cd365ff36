package plancmd

import "testing"

func TestParseBytes(t *testing.T) {
	for text, want := range map[string]int64{
		"4096": 4096, "64KiB": 64 << 10, "16 MiB": 16 << 20, "1024GiB": 1 << 40,
		"1025GiB": 0, "0": 0, "-1": 0, "": 0, "1.5MiB": 0, "9223372036854775807GiB": 0, "KiB": 0,
	} {
		got, err := parseBytes(text)
		if got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
}
