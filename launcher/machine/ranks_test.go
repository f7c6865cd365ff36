package machine

import "testing"

func TestCheckRanks(t *testing.T) {
	big := Limits{Cores: 2, memory: 64 << 30}
	for _, c := range []struct {
		name string
		np   int
		over bool
		m    Limits
		want string // "" for no error
	}{
		{"fits", 128, false, big, ""},
		{"cores", 129, false, big, "-np 129: this machine supports at most 128 ranks (64 for each of its 2 cores): lower -np, or pass --oversubscribe"},
		{"oversubscribed", 4096, true, big, ""},
		{"memory", 4097, true, big, "-np 4097: this machine supports at most 4096 ranks (65536 MiB of memory, at least 16 per rank): lower -np"},
		{"processes", 101, false, Limits{Cores: 8, processes: 800}, "-np 101: this machine supports at most 100 ranks (ulimit -u is 800 and a rank has about 8 threads): lower -np, or raise ulimit -u"},
		{"files", 161, false, Limits{Cores: 8, Files: 1024}, "-np 161: this machine supports at most 160 ranks (ulimit -n is 1024 and a rank takes 6 files): lower -np, or raise ulimit -n"},
		{"no files at all", 1, false, Limits{Cores: 8, Files: 20}, "-np 1: this machine supports at most 0 ranks (ulimit -n is 20 and a rank takes 6 files): lower -np, or raise ulimit -n"},
		{"unknown", 10_000, true, Limits{Cores: 1}, ""},
	} {
		err := CheckRanks(c.np, c.over, c.m)
		got := ""
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.name, got, c.want)
		}
	}
	if n := maxRanks(Limits{Cores: 8, Files: 1024}); n != 160 {
		t.Errorf("at most %d ranks, want 160", n)
	}
}
