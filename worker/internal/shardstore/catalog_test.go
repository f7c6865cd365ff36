package shardstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/cut"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// countingUp returns a shard of a tensor in which each element equals its index.
func countingUp(name string, whole []int, c cut.Cut) checkpoint.Part {
	x := make([]float32, Size(tensor.Tensor{Shape: whole, Data: kernels.Vector{Type: kernels.Float32}})/4)
	for i := range x {
		x[i] = float32(i)
	}
	if !c.IsZero() {
		whole = c.Shape()
	}
	return checkpoint.Part{Tensor: checkpoint.Tensor{Name: name, Shape: whole, Data: kernels.Of(c.Take(x))}, Cut: c}
}

// partsOf returns a rank's parts: one of two shards of a large matrix with its moment, table rows that no other rank
// has, and a bias. Ranks 2 and 3 list them in the opposite order.
func partsOf(c *collective.Comm) []checkpoint.Part {
	matrix, table := []int{401, 3 * 301}, []int{3, 2} // larger than collectWindow; fewer rows than ranks
	half := cut.Even(matrix, 1, 3, 1, c.Rank()%2, 2)
	parts := []checkpoint.Part{
		countingUp("w", matrix, half), countingUp("table", table, cut.Even(table, 0, 1, 1, c.Rank(), c.Size())),
		countingUp("b", []int{5}, cut.Cut{}), countingUp("optimizer.m.w", matrix, half),
	}
	if c.Rank()/2 == 1 {
		slices.Reverse(parts)
	}
	return parts
}

func catalogOf(t testing.TB, c *collective.Comm, parts []checkpoint.Part) *Catalog {
	catalog, err := NewCatalog(c, parts, func(name string) bool { return !strings.Contains(name, ".") }, new(steptime.Activity))
	if err != nil {
		t.Fatal(err)
	}
	return catalog
}

// Rank 0 stores the full tensors in an unlinked file, or on the heap if it cannot create one.
func TestGather(t *testing.T) {
	tmp := t.TempDir()
	collectivetest.Run(t, 5, func(t testing.TB, rank int, c *collective.Comm) {
		for _, dir := range []string{tmp, filepath.Join(tmp, "missing")} {
			catalog, into := catalogOf(t, c, partsOf(c)), &Gathered{Dirs: []string{dir}}
			got, err := catalog.Gather(Trained, into)
			if err != nil || rank == 0 && (len(got) != 3 || (into.file != nil) != (dir == tmp)) {
				t.Fatalf("rank %d: %d tensors in the file %v: %v", rank, len(got), into.file, err)
			}
			for _, g := range got {
				if !slices.Equal(g.Data.Bytes, countingUp("", g.Shape, cut.Cut{}).Data.Bytes) {
					t.Errorf("%s %v has other numbers", g.Name, g.Shape)
				}
			}
			// A failing disk does not block any rank.
			if into.file != nil {
				into.file.Close()
			}
			if got, err := catalog.Gather(Trained, into); err != nil || into.file != nil && (got != nil || !errors.As(into.err, new(*checkpoint.IOError))) {
				t.Errorf("rank %d: %d tensors after %v: %v", rank, len(got), into.err, err)
			}
		}
	})
	if left, _ := os.ReadDir(tmp); len(left) > 0 {
		t.Errorf("%v was left", left)
	}
}

// Each byte is written once, and ranks that hold the same shard divide the writing among them.
func TestHoldersShareTheWriting(t *testing.T) {
	dir, written := t.TempDir(), make([]int64, 4)
	collectivetest.Run(t, len(written), func(t testing.TB, rank int, c *collective.Comm) {
		shard, err := catalogOf(t, c, partsOf(c)).Checkpoint()
		if err != nil {
			t.Fatal(err)
		}
		a, err := checkpoint.Open(filepath.Join(dir, string(rune('a'+rank))), nil)
		if err != nil {
			t.Fatal(err)
		}
		saver := checkpoint.NewSaver(a, checkpoint.Retention{})
		sums, err := saver.SaveNow(t.Context(), checkpoint.Try{Run: "a"}, shard)
		if err = errors.Join(err, saver.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
		written[rank] = sums[0].Bytes
		if first := catalogOf(t, c, partsOf(c)).own[0].Name; first != "w" {
			t.Errorf("rank %d writes %s first, and rank 0 writes w first", rank, first)
		}
	})
	const headers = 1000
	for rank, got := range written {
		if want := int64(401 * 3 * (151 - rank%2) * 4); got < want || got > want+headers {
			t.Errorf("rank %d has written %d bytes, want half of its part and its moment: %d", rank, got, want)
		}
	}
}

func TestPartsThatMakeNoCheckpoint(t *testing.T) {
	for want, spoil := range map[string]func(parts []checkpoint.Part, rank int) []checkpoint.Part{
		"named extra.x with different shapes": func(parts []checkpoint.Part, rank int) []checkpoint.Part {
			return append(parts, countingUp("extra.x", []int{1 + rank}, cut.Cut{}))
		},
		"shards of table do not form a full tensor: no shard contains rows 2 to 3": func(parts []checkpoint.Part, rank int) []checkpoint.Part {
			return slices.Delete(parts, 1, 1+rank)
		},
	} {
		collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
			if _, err := catalogOf(t, c, spoil(partsOf(c), rank)).Checkpoint(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("rank %d: %v, want %q", rank, err, want)
			}
		})
	}
}
