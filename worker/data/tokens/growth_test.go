package tokens

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// long is the length of the texts of TestLongTexts.
const long = 1 << 18

func processorTime(t testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// One long text costs about as much as its bytes in 256 short ones. Time that grew with the square of
// the length would be 256 times as much.
func TestLongTexts(t *testing.T) {
	testsize.Long(t)
	if testsize.Race {
		t.Skip("the detector distorts times")
	}
	for _, name := range []string{"gpt2", "qwen", "llama2", "t5", "uncased"} {
		k := tiny(t, name)
		var slowest time.Duration
		for _, unit := range []string{"thelight", " ", "1", "\u0301\u0323", "🇩", "<tool", " <mask>"} {
			cost := func(parts int) time.Duration {
				text, start := strings.Repeat(unit, long/parts/len(unit)), processorTime(t)
				for range parts {
					k.Decode(k.Encode(text)...)
				}
				return processorTime(t) - start
			}
			short, whole := cost(256), cost(1)
			slowest = max(slowest, whole)
			if whole > 30*short+100*time.Millisecond {
				t.Errorf("%s: %d bytes of %q take %v as one text, and %v as 256", name, long, unit, whole, short)
			}
		}
		t.Logf("%s: %v at most", name, slowest)
	}
}
