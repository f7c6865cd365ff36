package worker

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
)

// cutModel is a model that implements only Cuts.
type cutModel struct {
	Model
	cuts []Cut
}

func (m cutModel) Cuts() []Cut { return m.cuts }

// countingUp returns a shard of a tensor in which each element equals its index.
func countingUp(name string, whole []int, c Cut) Tensor {
	x := make([]float32, size(Tensor{Shape: whole, Data: kernels.Vector{Type: kernels.Float32}})/4)
	for i := range x {
		x[i] = float32(i)
	}
	if !c.IsZero() {
		whole = c.Shape()
	}
	return Tensor{Name: name, Shape: whole, Data: kernels.Of(c.Take(x))}
}

// cutSession returns a session that holds one of two shards of a large matrix, table rows that no other rank has,
// and a bias.
func cutSession(c *collective.Comm, tmp string) *Session {
	matrix, table := []int{401, 3 * 301}, []int{3, 2} // larger than collectWindow; fewer rows than ranks
	cuts := []Cut{cut.Even(matrix, 1, 3, 1, c.Rank()%2, 2), cut.Even(table, 0, 1, 1, c.Rank(), c.Size())}
	st := &State{Split: 2, Model: cutModel{cuts: cuts}}
	st.model = []Tensor{countingUp("w", matrix, cuts[0]), countingUp("table", table, cuts[1]), countingUp("b", []int{5}, Cut{})}
	st.all = append(slices.Clone(st.model), countingUp("optimizer.m.w", matrix, cuts[0]))
	p := &process{lookup: func(string) (string, bool) { return tmp, true }}
	return &Session{p: p, comm: c, rank: c.Rank(), size: c.Size(), st: st}
}

// Rank 0 stores the full tensors in an unlinked file, or on the heap if it cannot create one.
func TestCollectingCuts(t *testing.T) {
	tmp := t.TempDir()
	collectivetest.Run(t, 5, func(t testing.TB, rank int, c *collective.Comm) {
		for _, dir := range []string{tmp, filepath.Join(tmp, "missing")} {
			s, into := cutSession(c, dir), &wholeCopy{}
			got, err := s.collect("", into)
			if err != nil || rank == 0 && (len(got) != 3 || (into.file != nil) != (dir == tmp)) {
				t.Fatalf("rank %d: %d tensors in the file %v: %v", rank, len(got), into.file, err)
			}
			for _, g := range got {
				if !slices.Equal(g.Data.Bytes, countingUp("", g.Shape, Cut{}).Data.Bytes) {
					t.Errorf("%s %v has other numbers", g.Name, g.Shape)
				}
			}
			// A failing disk does not block any rank.
			if into.file != nil {
				into.file.Close()
			}
			if got, err := s.collect("", into); err != nil || into.file != nil && (got != nil || !errors.As(into.err, new(*checkpoint.IOError))) {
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
		shard, err := cutSession(c, "").shardOfParts()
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
	})
	const headers = 1000
	for rank, got := range written {
		if want := int64(401 * 3 * (151 - rank%2) * 4); got < want || got > want+headers {
			t.Errorf("rank %d has written %d bytes, want half of its part and its moment: %d", rank, got, want)
		}
	}
}

func TestStatesThatMakeNoCheckpoint(t *testing.T) {
	for want, spoil := range map[string]func(st *State, rank int){
		"optimizer tensor flat matches no parameter": func(st *State, _ int) {
			st.all = append(st.all, countingUp("optimizer.flat", []int{9}, Cut{}))
		},
		"named extra.x with different shapes": func(st *State, rank int) {
			st.all = append(st.all, countingUp("extra.x", []int{1 + rank}, Cut{}))
		},
		"shards of table do not form a full tensor: no shard contains rows 2 to 3": func(st *State, rank int) {
			if rank == 1 {
				st.all = slices.Delete(st.all, 1, 2)
			}
		},
	} {
		collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
			s := cutSession(c, "")
			spoil(s.st, rank)
			if _, err := s.shardOfParts(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("rank %d: %v, want %q", rank, err, want)
			}
		})
	}
}
