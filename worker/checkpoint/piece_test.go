package checkpoint

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// partOf copies a cut out of a tensor, element by element.
func partOf(t Tensor, c cut.Cut) Part {
	p, width := Part{Tensor{t.Name, c.Shape(), kernels.Vector{Type: t.Data.Type}}, c}, t.Data.Type.Size()
	for i := range t.Data.Len() {
		if row := i / c.Inner() % c.Length(); c.From <= row && row < c.To {
			p.Data.Bytes = append(p.Data.Bytes, t.Data.Bytes[i*width:][:width]...)
		}
	}
	return p
}

// divide cuts each matrix along some axis, in some blocks.
func divide(r *rand.Rand, tensors []Tensor, parts int) [][]Part {
	all := make([][]Part, parts)
	for _, t := range tensors {
		axis, blocks := r.IntN(2), 1+r.IntN(3)
		if t.Shape[axis]%blocks != 0 {
			blocks = 1
		}
		for p := range all {
			all[p] = append(all[p], partOf(t, cut.Even(t.Shape, axis, blocks, 1, p, parts)))
		}
	}
	return all
}

// publishParts writes a checkpoint in which rank r holds part r % len(parts).
func publishParts(t *testing.T, a *Archive, step, twins int, parts [][]Part, most int64) {
	t.Helper()
	m := ranked(step, twins*len(parts))
	m.Divided = true
	var sums []Sum
	for rank := range m.Ranks {
		shard, err := cutGroups([]Group{{parts[rank%len(parts)], rank / len(parts), twins}}, 250, rank, m.Ranks, most)
		if err != nil {
			t.Fatal(err)
		}
		own, err := a.put(t.Context(), Try{m.Run, m.Generation, m.Step}, shard, shard.live())
		if err != nil {
			t.Fatal(err)
		}
		sums = append(sums, own...)
	}
	if _, err := a.Publish(t.Context(), m, sums, always); err != nil {
		t.Fatal(err)
	}
}

// However a state was divided, or if it was not, it is read whole and into any other cuts.
func TestAnyCutsFromAnyCuts(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for step := range 40 {
		a, want, divided := openFolder(t.TempDir(), &crashDisk{cut: -1}), random(r), step%4 > 0
		if most := []int64{maxFileBytes, 100}[r.IntN(2)]; divided {
			publishParts(t, a, step, 1+r.IntN(3), divide(r, want, 1+r.IntN(3)), most)
		} else {
			publish(t, a, ranked(step, 1+r.IntN(3)), want, most)
		}
		a.Close()
		got, err := a.Latest(t.Context(), "")
		if err != nil || got.Meta.Divided != divided || !same(named(got.Tensors), named(want)) {
			t.Fatalf("step %d: other tensors than were written, of %+v: %v", step, got.Meta, err)
		}
		if m, _ := a.manifest(t.Context(), step); (m.Format > 2) != divided {
			t.Fatalf("step %d has format %d: an older gorun must read it unless it is divided", step, m.Format)
		}
		wanted := slices.Concat(divide(r, want, 1+r.IntN(4))...)
		filled, read, total := slices.Clone(wanted), 0, 0
		for i, p := range filled {
			filled[i].Data.Bytes, total = make([]byte, len(p.Data.Bytes)), total+len(p.Data.Bytes)
		}
		got, err = a.Stream(t.Context(), "", func(piece Piece) error {
			read += len(piece.Data.Bytes)
			for _, p := range filled {
				if p.Name == piece.Name {
					p.Fill(piece)
				}
			}
			return nil
		})
		if err = errors.Join(err, Check(want, got.Tensors)); err != nil || read != total {
			t.Fatalf("step %d: the files have %d bytes of %d: %v", step, read, total, err)
		}
		for i, p := range filled {
			if !bytes.Equal(p.Data.Bytes, wanted[i].Data.Bytes) {
				t.Fatalf("step %d: %s, cut %+v, has other bytes", step, p.Name, p.Cut)
			}
		}
	}
}

func matrix(rows, columns int) Tensor {
	x := make([]float32, rows*columns)
	for i := range x {
		x[i] = float32(i)
	}
	return Tensor{"w", []int{rows, columns}, kernels.Of(x)}
}

func TestLargeTensorsComeInPieces(t *testing.T) {
	a, w := openFolder(t.TempDir(), &crashDisk{cut: -1}), matrix(1000, 701)
	defer a.Close()
	publishParts(t, a, 1, 1, [][]Part{{partOf(w, cut.Even(w.Shape, 1, 1, 1, 0, 2))}, {partOf(w, cut.Even(w.Shape, 1, 1, 1, 1, 2))}}, maxFileBytes)
	got, pieces := assembler{}, 0
	if _, err := a.Stream(t.Context(), "", func(p Piece) error { pieces++; return got.take(p) }); err != nil || pieces != 4 || !same([]Tensor{got["w"]}, []Tensor{w}) {
		t.Errorf("other numbers, or %d pieces and not 4: %v", pieces, err)
	}
	lost := errors.New("a rank was lost")
	if f, err := a.Stream(t.Context(), "", func(Piece) error { return lost }); !errors.Is(err, lost) || errors.Is(err, ErrDamaged) || len(f.Skipped) > 0 {
		t.Errorf("%v after skipping %v, want only the error of who takes pieces", err, f.Skipped)
	}
}

// A checkpoint whose parts are damaged, or don't make a whole, is passed over and listed as such.
func TestPartsThatMakeNoWhole(t *testing.T) {
	w := matrix(6, 6)
	rows := func(axis, from, to int) []Part {
		return []Part{partOf(w, cut.Cut{Whole: w.Shape, Axis: axis, From: from, To: to})}
	}
	good := [][]Part{rows(1, 0, 2), rows(1, 2, 6)}
	for want, c := range map[string]struct {
		parts  [][]Part
		damage func(path string) error
	}{
		"no shard contains rows 2 to 3":  {parts: [][]Part{rows(1, 0, 2), rows(1, 3, 6)}},
		"no shard contains rows 5 to 6":  {parts: [][]Part{rows(1, 0, 2), rows(1, 2, 5)}},
		"two shards contain rows 2 to 3": {parts: [][]Part{rows(1, 0, 3), rows(1, 2, 6)}},
		"partitioned in different ways":  {parts: [][]Part{rows(0, 0, 3), rows(1, 3, 6)}},
		"don't continue":                 {parts: append(good, good[0])},
		"is missing":                     {good, os.Remove},
		"SHA-256 differs": {good, func(path string) error {
			file, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(path, bytes.Replace(file, []byte(`from\":2`), []byte(`from\":1`), 1), 0o600))
		}},
	} {
		dir := t.TempDir()
		a := openFolder(dir, &crashDisk{cut: -1})
		publishParts(t, a, 1, 2, good, maxFileBytes)
		publishParts(t, a, 2, 2, c.parts, maxFileBytes)
		a.Close()
		if m, err := a.manifest(t.Context(), 2); err != nil {
			t.Fatal(err)
		} else if c.damage != nil {
			if err := c.damage(filepath.Join(dir, objectName(2, m.Files[3].Name))); err != nil {
				t.Fatal(err)
			}
		}
		got, err := a.Latest(t.Context(), "")
		if err != nil || got.Meta.Step != 1 || !same(got.Tensors, []Tensor{w}) || len(got.Skipped) != 1 || !strings.Contains(got.Skipped[0].Error(), want) {
			t.Errorf("step %d after skipping %v, want %q: %v", got.Meta.Step, got.Skipped, want, err)
		}
		if list, err := a.List(t.Context(), true); err != nil || !list[0].Damaged || !strings.Contains(list[0].Problem, want) || list[1].Problem != "" {
			t.Errorf("listed as %+v, want %q: %v", list, want, err)
		}
	}
}

// Whatever two files say of their 6 and 12 numbers, a tensor that is accepted has each of them once.
func FuzzFractions(f *testing.F) {
	const cutAt = `[{"name":"w","shape":[3,6],"at":0,"cut":{"axis":1,"blocks":2,`
	f.Add(cutAt+`"from":0,"to":1}}]`, cutAt+`"from":1,"to":3}}]`)
	f.Add(cutAt+`"from":0,"to":1}}]`, cutAt+`"from":0,"to":2}}]`)
	f.Add(cutAt+`"from":1,"to":1}}]`, cutAt+`"from":-1,"to":9}}]`)
	f.Add(`[{"name":"w","shape":[18],"at":0}]`, `[{"name":"w","shape":[18],"at":6}]`)
	f.Add(`[{"name":"w","shape":[0,6],"at":-1,"cut":{}}]`, `[{"name":"w","cut":{"to":3}}]`)
	f.Fuzz(func(t *testing.T, first, second string) {
		numbers, got := matrix(1, 19).Data.Bytes[4:], assembler{}
		r := reader{coverage: coverage{left: 1000}, buffer: aligned(16), take: got.take}
		for i, data := range [][]byte{numbers[:24], numbers[24:]} {
			m, err := newModel([]Tensor{{"w", []int{len(data) / 4}, kernels.Vector{Type: kernels.Float32, Bytes: data}}}, map[string]string{fractionKey: []string{first, second}[i]})
			if err != nil || r.read(bytes.NewReader(append(m.header, data...)), m.bytes) != nil {
				return
			}
		}
		if _, err := r.end(); err != nil {
			return
		}
		if x := slices.Sorted(slices.Values(kernels.As[float32](got["w"].Data))); !bytes.Equal(kernels.Of(x).Bytes, numbers) {
			t.Fatalf("accepted with the numbers %v", x)
		}
	})
}
