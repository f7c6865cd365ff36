package cgroup

import (
	"os"
	"path/filepath"
	"testing"
)

// groups makes the folders of nested control groups, the innermost first, with files given as name and
// content in turn.
func groups(t *testing.T, v1 bool, files ...[]string) Group {
	g := Group{v1: v1}
	for _, f := range files {
		dir := t.TempDir()
		for i := 0; i < len(f); i += 2 {
			if err := os.WriteFile(filepath.Join(dir, f[i]), []byte(f[i+1]+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		g.dirs = append(g.dirs, dir)
	}
	return g
}

func TestProcessorsOfControlGroups(t *testing.T) {
	for name, c := range map[string]struct {
		group   Group
		allowed float64
		usable  int // of 8
	}{
		"version 2":                    {groups(t, false, []string{"cpu.max", "150000 100000"}), 1.5, 2},
		"version 2, the group around":  {groups(t, false, []string{"cpu.max", "max 100000"}, []string{"cpu.max", "300000 100000"}, nil), 3, 3},
		"version 2, the least counts":  {groups(t, false, []string{"cpu.max", "100000 100000"}, []string{"cpu.max", "300000 100000"}), 1, 1},
		"version 2, less than one":     {groups(t, false, []string{"cpu.max", "10000 100000"}), 0.1, 1},
		"version 2, more than it has":  {groups(t, false, []string{"cpu.max", "1600000 100000"}), 16, 8},
		"version 2, none":              {groups(t, false, []string{"cpu.max", "max 100000"}, nil), 0, 8},
		"version 1":                    {groups(t, true, []string{"cpu.cfs_quota_us", "-1", "cpu.cfs_period_us", "100000"}, []string{"cpu.cfs_quota_us", "50000", "cpu.cfs_period_us", "25000"}), 2, 2},
		"version 1, none":              {groups(t, true, []string{"cpu.cfs_quota_us", "-1", "cpu.cfs_period_us", "100000"}), 0, 8},
		"files that make no sense":     {groups(t, false, []string{"cpu.max", "x"}, []string{"cpu.max", ""}, []string{"cpu.max", "1 0"}), 0, 8},
		"nothing that could be seen":   {Group{}, 0, 8},
		"version 1 without its period": {groups(t, true, []string{"cpu.cfs_quota_us", "50000"}), 0, 8},
	} {
		got := c.group.Processors()
		if n := usable(8, got); got != c.allowed || n != c.usable {
			t.Errorf("%s: %v, %d usable, want %v, %d", name, got, n, c.allowed, c.usable)
		}
	}
}

func TestMemoryOfControlGroups(t *testing.T) {
	for name, c := range map[string]struct {
		group       Group
		limit, free uint64
	}{
		"version 2": {groups(t, false, []string{"memory.max", "1000", "memory.current", "600", "memory.stat", "anon 300\ninactive_file 200"}), 1000, 600},
		"version 2, a model file that was read twice": {groups(t, false,
			[]string{"memory.max", "1000", "memory.current", "900", "memory.stat", "anon 450\ninactive_file 10\nactive_file 440"}), 1000, 550},
		"version 2, the group around has less left": {groups(t, false,
			[]string{"memory.max", "1000", "memory.current", "100"},
			[]string{"memory.max", "2000", "memory.current", "1950"}, nil), 1000, 50},
		"version 2, only the group around": {groups(t, false, []string{"memory.max", "max", "memory.current", "100"}, []string{"memory.max", "2000", "memory.current", "100"}), 2000, 1900},
		"version 2, over its limit":        {groups(t, false, []string{"memory.max", "1000", "memory.current", "1100"}), 1000, 0},
		"version 2, none":                  {groups(t, false, []string{"memory.max", "max", "memory.current", "100"}, nil), 0, 0},
		"version 1": {groups(t, true,
			[]string{"memory.limit_in_bytes", "9223372036854771712", "memory.usage_in_bytes", "100"},
			[]string{"memory.limit_in_bytes", "1000", "memory.usage_in_bytes", "400", "memory.stat", "inactive_file 1\ntotal_inactive_file 100"}), 1000, 700},
		"version 1, none": {groups(t, true, []string{"memory.limit_in_bytes", "9223372036854771712", "memory.usage_in_bytes", "100"}), 0, 0},
	} {
		if limit, free := c.group.Memory(); limit != c.limit || free != c.free {
			t.Errorf("%s: %d, %d free, want %d, %d", name, limit, free, c.limit, c.free)
		}
	}
}
