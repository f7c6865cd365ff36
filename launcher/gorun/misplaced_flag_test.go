package main

import (
	"runtime"
	"slices"
	"testing"
)

// A shell pattern can expand to very many arguments. The search for a misplaced flag must not be quadratic.
func TestAstrayAmongManyArguments(t *testing.T) {
	const n = 5000
	for _, arg := range []string{"shard.parquet", "--input=shard.parquet"} {
		c := &command{}
		root := c.root()
		c.options.Program, c.options.Args = "train", append(slices.Repeat([]string{arg}, n), "-np", "4")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		found := c.findMisplacedFlag(root)
		runtime.ReadMemStats(&after)
		if found.flag != "-np" {
			t.Errorf("after %d times %s: found %q, want -np", n, arg, found.flag)
		}
		if each := (after.TotalAlloc - before.TotalAlloc) / n; each > 8<<10 {
			t.Errorf("%d times %s: allocated %d bytes per argument, want at most 8 KiB", n, arg, each)
		}
	}
}
