package table

import (
	"strings"
	"syscall"
	"testing"
)

func TestAFullCacheIsNamed(t *testing.T) {
	path := saved(t, "a.csv", "a,b,c,d\n"+strings.Repeat("1,2,3,4\n", 70_000))
	var was syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &was); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 1 << 20, Max: was.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_FSIZE, &was)
	refused(t, "file too large: free up space, or set XDG_CACHE_HOME", opening(Options{}, path))
}
