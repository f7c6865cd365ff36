package plancmd

import "testing"

func TestParseMemory(t *testing.T) {
	for text, want := range map[string]int64{
		"64GiB": 64 << 30, "64G": 64 << 30, "1.5 gb": 3 << 29, "512Mi": 512 << 20, "2TiB": 2 << 40,
		"64": 0, "": 0, "GiB": 0, "-1GiB": 0, "NaNG": 0, "1e30T": 0,
	} {
		if got, err := parseMemory(text); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
}

func FuzzParseMemory(f *testing.F) {
	f.Add("64GiB")
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := parseMemory(text); err == nil && (n < 1<<20 || n > 1<<50) {
			t.Errorf("%q is %d bytes", text, n)
		}
	})
}
