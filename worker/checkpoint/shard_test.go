package checkpoint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/kernels"
)

// random is a state of tensors of all types and many sizes.
func random(r *rand.Rand) []Tensor {
	var all []Tensor
	for i := range 1 + r.IntN(9) {
		kind := kernels.Type(int(kernels.Float32) + r.IntN(len(dtypes)-int(kernels.Float32)))
		shape := []int{r.IntN(20), r.IntN(12)}
		data := make([]byte, shape[0]*shape[1]*kind.Size())
		for j := range data {
			data[j] = byte(r.Uint32())
		}
		all = append(all, Tensor{fmt.Sprint("t", i), shape, kernels.Vector{Type: kind, Bytes: data}})
	}
	return all
}

func named(tensors []Tensor) []Tensor {
	sorted := slices.Clone(tensors)
	slices.SortFunc(sorted, func(a, b Tensor) int { return strings.Compare(a.Name, b.Name) })
	return sorted
}

// publish writes a checkpoint of several ranks.
func publish(t *testing.T, a *Archive, m Meta, tensors []Tensor, most int64) {
	t.Helper()
	var sums []Sum
	for rank := range m.Ranks {
		shard, err := cutReplicated(tensors, Own{}, rank, m.Ranks, most)
		if err != nil {
			t.Fatal(err)
		}
		own, err := a.put(t.Context(), Try{m.Run, m.Generation, m.Step}, shard, shard.live())
		if err != nil {
			t.Fatal(err)
		}
		if len(own) != shard.Files() {
			t.Fatalf("%d sums of %d files", len(own), shard.Files())
		}
		sums = append(sums, own...)
	}
	if _, err := a.Publish(t.Context(), m, sums, always); err != nil {
		t.Fatal(err)
	}
}

func ranked(step, ranks int) Meta {
	m := meta(step)
	m.Ranks = ranks
	return m
}

// Whatever the ranks, the tensors and the limit of a file, what is read is what was written,
// and each byte was written once.
func TestAnyNumberOfRanks(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 7))
	for step := range 40 {
		dir := t.TempDir()
		a := openFolder(dir, &crashDisk{cut: -1})
		m := ranked(step, 1+r.IntN(7))
		want := random(r)
		publish(t, a, m, want, []int64{maxFileBytes, 100, 1000}[r.IntN(3)])
		a.Close()
		got, err := a.Latest(t.Context(), run)
		if err != nil || got.Meta.Ranks != m.Ranks || !same(named(got.Tensors), named(want)) {
			t.Fatalf("%d ranks: %v", m.Ranks, err)
		}
		into := random(rand.New(rand.NewPCG(7, 7)))
		into = append(into[:0], want...)
		if err := Restore(into, got.Tensors); err != nil {
			t.Fatal(err)
		}
		var data, files int64
		man, err := a.manifest(t.Context(), step)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range man.Files {
			tensors, _, err := ReadModel(filepath.Join(dir, objectName(step, f.Name)))
			if err != nil {
				t.Fatal(err)
			}
			var bytes int64
			for _, x := range tensors {
				bytes += int64(len(x.Data.Bytes))
			}
			data += bytes
			files = max(files, bytes)
		}
		var total int64
		for _, x := range want {
			total += int64(len(x.Data.Bytes))
		}
		if data != total {
			t.Fatalf("the files have %d bytes of tensors, the state %d", data, total)
		}
		if even := total/int64(len(man.Files)) + 16; files > even {
			t.Fatalf("a file of %d bytes, %d would be even", files, even)
		}
	}
}

// Any damage to any file of several is found, and named.
func TestDamagedShards(t *testing.T) {
	dir := t.TempDir()
	a := openFolder(dir, osDisk{})
	defer a.Close()
	publish(t, a, ranked(1, 3), sample(1), maxFileBytes)
	publish(t, a, ranked(2, 3), sample(2), maxFileBytes)
	m, err := a.manifest(t.Context(), 2)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range m.Files {
		path := filepath.Join(dir, objectName(2, f.Name))
		good, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		bad := map[string][]byte{
			"empty": {}, "cut in the length": good[:5], "cut in the header": good[:20], "cut in the tensors": good[:len(good)-1],
			"longer": append(bytes.Clone(good), 0), "zeros": make([]byte, len(good)),
		}
		for _, at := range []int{0, 7, 9, len(good) / 2, len(good) - 1} {
			b := bytes.Clone(good)
			b[at] ^= 0x10
			bad[fmt.Sprintf("a bit of byte %d", at)] = b
		}
		for what, b := range bad {
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := a.Latest(t.Context(), "")
			if err != nil || got.Meta.Step != 1 || !same(named(got.Tensors), named(sample(1))) {
				t.Fatalf("%s, %s: step %d, %v", f.Name, what, got.Meta.Step, err)
			}
			if len(got.Skipped) != 1 || !errors.Is(got.Skipped[0], ErrDamaged) || !strings.HasPrefix(got.Skipped[0].Error(), "step-000000002: "+f.Name+": ") {
				t.Fatalf("%s, %s: skipped %v", f.Name, what, got.Skipped)
			}
		}
		if err := os.WriteFile(path, good, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// Files that are whole, and not in their places.
	one, two := m.Files[1], m.Files[2]
	m.Files[1].Bytes, m.Files[1].SHA256, m.Files[2].Bytes, m.Files[2].SHA256 = two.Bytes, two.SHA256, one.Bytes, one.SHA256
	swap := filepath.Join(dir, "swap")
	names := []string{filepath.Join(dir, objectName(2, one.Name)), filepath.Join(dir, objectName(2, two.Name))}
	if err := errors.Join(os.Rename(names[0], swap), os.Rename(names[1], names[0]), os.Rename(swap, names[1])); err != nil {
		t.Fatal(err)
	}
	text, err := encodeManifest(m)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, objectName(2, manifestName)), text, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := a.Latest(t.Context(), ""); err != nil || got.Meta.Step != 1 || len(got.Skipped) != 1 {
		t.Errorf("swapped files: step %d, skipped %v, %v", got.Meta.Step, got.Skipped, err)
	}
}

// What was written before checkpoints had several files is read as ever, and retained.
func TestFormat1(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, stepName(3)), 0o700); err != nil {
		t.Fatal(err)
	}
	m, err := newModel(sample(3), nil)
	if err != nil {
		t.Fatal(err)
	}
	b, err := m.blob()
	if err != nil {
		t.Fatal(err)
	}
	text, err := encodeManifest(manifest{Format: 1, Job: "old", Step: 3, Files: []fileSum{{modelName, b.bytes, fmt.Sprintf("%x", b.sum)}}, Created: time.Now().Add(-time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(os.WriteFile(filepath.Join(dir, objectName(3, modelName)), bytes.Join(b.pieces, nil), 0o600),
		os.WriteFile(filepath.Join(dir, objectName(3, manifestName)), text, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	wantLatest(t, dir, 3)
	mustWrite(t, dir, 4)
	if err := Retain(dir, 2); err != nil || len(steps(t, dir)) != 2 {
		t.Errorf("left %v, %v", steps(t, dir), err)
	}
	if err := Retain(dir, 1); err != nil || len(steps(t, dir)) != 1 {
		t.Errorf("left %v, %v", steps(t, dir), err)
	}
}

// A rank that the job goes on without publishes nothing.
func TestFencedRanksPublishNothing(t *testing.T) {
	dir := t.TempDir()
	mustWrite(t, dir, 1)
	a := openFolder(dir, osDisk{})
	defer a.Close()
	shard, err := Cut(sample(2), Own{}, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	sums, err := a.put(t.Context(), Try{run, 2, 2}, shard, shard.live())
	if err != nil {
		t.Fatal(err)
	}
	var failed *IOError
	if _, err := a.Publish(t.Context(), meta(2), sums, func(context.Context) error { return ErrFenced }); !errors.Is(err, ErrFenced) || errors.As(err, &failed) {
		t.Errorf("%v, want ErrFenced", err)
	}
	f, err := a.Latest(t.Context(), run)
	if err != nil || f.Meta.Step != 1 {
		t.Errorf("step %d, %v", f.Meta.Step, err)
	}
}

// A shard that is shorter than its rank wrote it is not published as part of a checkpoint.
func TestATruncatedShardIsNotPublished(t *testing.T) {
	dir := t.TempDir()
	a := openFolder(dir, osDisk{})
	defer a.Close()
	shard, err := Cut(sample(2), Own{}, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	sums, err := a.put(t.Context(), Try{run, 2, 2}, shard, shard.live())
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*", "*.safetensors"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the shards are %q, want one: %v", files, err)
	}
	if err := os.Truncate(files[0], sums[0].Bytes-1); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Publish(t.Context(), ranked(2, 1), sums, always); !errors.Is(err, ErrDamaged) {
		t.Errorf("Publish returned %v, want ErrDamaged", err)
	}
}

// A file that another rank has written, and that is not there.
func TestFoldersThatAreNotShared(t *testing.T) {
	a := openFolder(t.TempDir(), osDisk{})
	defer a.Close()
	shard, err := Cut(sample(2), Own{}, 0, 2)
	if err != nil {
		t.Fatal(err)
	}
	sums, err := a.put(t.Context(), Try{run, 2, 2}, shard, shard.live())
	if err != nil {
		t.Fatal(err)
	}
	_, err = a.Publish(t.Context(), ranked(2, 2), append(sums, Sum{Bytes: 9}), always)
	if err == nil || !strings.Contains(err.Error(), "a directory that all hosts share?") {
		t.Errorf("%v, want a word about sharing", err)
	}
}
