package hostgpu

import (
	"crypto/rand"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

func TestChoose(t *testing.T) {
	bestFirst := []Status{{}, {Faults: 1}, {Load: Busy}, {Ranks: 1}, {Ranks: 2}, {Load: Full}, {Faults: 2}}
	for i, better := range bestFirst {
		better.Ordinal = 1
		for _, worse := range bestFirst[i+1:] {
			if got := Choose([]Status{worse, better}, 0); got != better {
				t.Errorf("chose %+v, want %+v", got, better)
			}
		}
	}
	gpus := []Status{{Ordinal: 0}, {Ordinal: 1, Ranks: 1}, {Ordinal: 2}, {Ordinal: 3, Ranks: 1}}
	for preferred, want := range []int{0, 2, 2, 0} {
		if got := Choose(gpus, preferred).Ordinal; got != want {
			t.Errorf("a rank that prefers GPU %d got GPU %d, want %d", preferred, got, want)
		}
	}
}

func TestLoadOf(t *testing.T) {
	for _, c := range []struct {
		usedMiB, totalGiB uint64
		want              Load
	}{{1200, 80, Idle}, {3000, 80, Busy}, {75000, 80, Full}, {600, 4, Idle}, {1500, 4, Busy}} {
		if got := LoadOf(c.totalGiB<<30-c.usedMiB<<20, c.totalGiB<<30); got != c.want {
			t.Errorf("%+v: load %d", c, got)
		}
	}
	if got := LoadOf(1<<20, 33<<20); got != Idle {
		t.Errorf("a GPU with only this process's scratch memory has load %d", got)
	}
}

func TestClaimFailsIfTheChoiceIsOutOfDate(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs abstract sockets")
	}
	gpu := rand.Text()
	idle := Occupied(gpu)
	first, ok := TryClaim(gpu, idle)
	if _, again := TryClaim(gpu, idle); !ok || again {
		t.Errorf("two claims of an idle GPU: %v and %v, want only the first", ok, again)
	}
	second, _ := TryClaim(gpu, Occupied(gpu))
	for i, claim := range []Claim{first, second, {}} {
		if got := Occupied(gpu).Count(); got != 2-i {
			t.Errorf("%d ranks after %d of 2 have left", got, i)
		}
		claim.Release()
	}
}

func TestFaultsExpire(t *testing.T) {
	log := FaultLog(filepath.Join(t.TempDir(), "faults"))
	for _, gpu := range []string{"a", "ab", "a"} {
		if err := log.Add(gpu); err != nil {
			t.Fatal(err)
		}
	}
	for after, want := range map[time.Duration]int{0: 2, 25 * time.Hour: 0} {
		if got := log.Count("a", time.Now().Add(after)); got != want {
			t.Errorf("%d faults after %v, want %d", got, after, want)
		}
	}
}
