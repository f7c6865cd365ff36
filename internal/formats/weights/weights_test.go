package weights

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ramp is a tensor of small whole numbers, which every floating-point type holds exactly.
func ramp(name string, kind kernels.Type, shape ...int) Source {
	x := make([]float32, pending{Place: checkpoint.Place{Shape: shape}}.elements())
	for i := range x {
		x[i] = float32(i % 251)
	}
	return Source{name, shape, kind, func() (kernels.Vector, error) { return kernels.Of(x), nil }}
}

func checkRamp(t *testing.T, s *Set, name string, kind kernels.Type) {
	t.Helper()
	x, ok := s.Tensor(name)
	if !ok || x.Data.Type != kind || x.Data.Len() == 0 {
		t.Fatalf("%s: found %t, %d of %s, want %s", name, ok, len(x.Data.Bytes), x.Data.Type, kind)
	}
	got := make([]float32, x.Data.Len())
	kernels.Convert(kernels.Of(got), x.Data)
	for i, v := range got {
		if v != float32(i%251) {
			t.Fatalf("%s[%d] = %v, want %d", name, i, v, i%251)
		}
	}
}

func open(t *testing.T, path string) *Set {
	t.Helper()
	s, err := Open(path)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func names(t *testing.T, dir string) (list []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, e := range entries {
		list = append(list, e.Name())
	}
	return list
}

func address(s *Set, name string) uintptr {
	x, _ := s.Tensor(name)
	return uintptr(unsafe.Pointer(&x.Data.Bytes[0]))
}

func three() []Source {
	return []Source{ramp("a", kernels.Float16, 3), ramp("b", kernels.Float32, 4, 8), ramp("c", kernels.BFloat16, 8, 8)}
}

func TestWriteReplacesWhatTheFolderHad(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	for _, c := range []struct {
		limit int64
		files int
	}{{1000, 1}, {1, 4}, {140, 3}, {140, 3}, {1000, 1}} {
		must(t, write(dir, ModelFile, three(), c.limit))
		if got := names(t, dir); len(got) != c.files {
			t.Errorf("shards of %d bytes: %q, want %d files", c.limit, got, c.files)
		}
		s := open(t, dir)
		for _, x := range three() {
			checkRamp(t, s, x.Name, x.Type)
		}
	}
	if _, metadata, err := checkpoint.ReadModel(filepath.Join(dir, ModelFile)); err != nil || metadata["format"] != "pt" {
		t.Errorf("metadata %v, error %v", metadata, err)
	}
}

func TestFailedWriteLeavesTheOldModel(t *testing.T) {
	dir := t.TempDir()
	must(t, write(dir, ModelFile, three(), 1))
	before := names(t, dir)
	failing, short := ramp("z", kernels.Float32, 2), ramp("z", kernels.Float32, 2)
	failing.Data = func() (kernels.Vector, error) { return kernels.Vector{}, errors.New("lost") }
	short.Shape = []int{3}
	for want, last := range map[string]Source{
		"lost": failing, "2 elements for the shape [3]": short,
		"occurs twice": ramp("x", kernels.Float32, 1), "can't be written as int32": ramp("z", kernels.Int32, 1),
	} {
		err := write(dir, ModelFile, []Source{ramp("x", kernels.Float32, 1), ramp("y", kernels.Float32, 1), last}, 1)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if got := names(t, dir); !slices.Equal(got, before) {
			t.Errorf("%s: the folder has %q, want %q", want, got, before)
		}
		checkRamp(t, open(t, dir), "b", kernels.Float32)
	}
}

func TestBadFolders(t *testing.T) {
	good := t.TempDir()
	must(t, WriteAdapters(good, three()))
	checkRamp(t, open(t, good), "a", kernels.Float16)
	content, err := os.ReadFile(filepath.Join(good, AdapterFile))
	must(t, err)
	whole := string(content)
	for _, c := range []struct {
		files map[string]string
		want  string
	}{
		{nil, "has no weights"},
		{map[string]string{ModelFile: ""}, "truncated"},
		{map[string]string{ModelFile: whole[:40]}, "truncated"},
		{map[string]string{ModelFile: whole[:len(whole)-9]}, "truncated"},
		{map[string]string{ModelFile: strings.Replace(whole, `"F16"`, `"F8_"`, 1)}, "whose weights are float32"},
		{map[string]string{ModelFile: "version https://git-lfs.github.com/spec/v1\n"}, "git lfs pull"},
		{map[string]string{ModelFile: "<html>Sign in</html>"}, "not a safetensors file"},
		{map[string]string{ModelFile: "PK\x03\x04 and so on"}, "is a pickle"},
		{map[string]string{"pytorch_model.bin": ""}, "save_pretrained"},
		{map[string]string{"x.safetensors": whole}, "rename the file"},
		{map[string]string{IndexFile: `{"weight_map":{"a":`}, "truncated"},
		{map[string]string{IndexFile: `{}`}, "no weight_map"},
		{map[string]string{IndexFile: `{"weight_map":{"a":"x.safetensors"}}`}, "lacks x.safetensors"},
		{map[string]string{IndexFile: `{"weight_map":{"a":"../x.safetensors"}}`}, "fix the index"},
		{map[string]string{IndexFile: `{"weight_map":{"q":"x.safetensors"}}`, "x.safetensors": whole}, `lacks the tensor "q"`},
	} {
		dir := t.TempDir()
		for name, text := range c.files {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		if _, err := Open(dir); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("got %v, want one line with %q", err, c.want)
		}
	}
}

func TestStoredMasksAreBytes(t *testing.T) {
	header := `{"attn.bias":{"dtype":"BOOL","shape":[2],"data_offsets":[0,2]}}`
	path := filepath.Join(t.TempDir(), ModelFile)
	must(t, os.WriteFile(path, append(binary.LittleEndian.AppendUint64(nil, uint64(len(header))), header+"\x01\x00"...), 0o600))
	if x, _ := open(t, path).Tensor("attn.bias"); x.Data.Type != kernels.Uint8 || !bytes.Equal(x.Data.Bytes, []byte{1, 0}) {
		t.Errorf("got %v", x.Data)
	}
}

// misalign lengthens a file's header by a byte, as early writers of the format left it.
func misalign(t *testing.T, path string) {
	content, err := os.ReadFile(path)
	must(t, err)
	n := binary.LittleEndian.Uint64(content)
	binary.LittleEndian.PutUint64(content, n+1)
	must(t, os.WriteFile(path, slices.Insert(content, 8+int(n), ' '), 0o600))
}

func TestAs(t *testing.T) {
	for _, rows := range []int{2, 1100} { // converted in memory, and into the cache
		for _, stored := range []kernels.Type{kernels.Float32, kernels.Float16, kernels.BFloat16} {
			for _, want := range []kernels.Type{kernels.Float32, kernels.BFloat16} {
				for _, aligned := range []bool{true, false} {
					dir, cache := t.TempDir(), t.TempDir()
					ids := checkpoint.Tensor{Name: "ids", Shape: []int{2}, Data: kernels.Of([]int64{5, 6})}
					must(t, Write(dir, []Source{ramp("odd", stored, 3, 3), ramp("w", stored, rows, 512), ramp("bias", stored, 6), From(ids)}))
					if !aligned {
						misalign(t, filepath.Join(dir, ModelFile))
					}
					origin := open(t, dir)
					s, err := origin.As(want, cache)
					must(t, err)
					for name, kind := range map[string]kernels.Type{"w": want, "odd": kernels.Float32, "bias": kernels.Float32} {
						checkRamp(t, s, name, kind)
						if address(s, name)%4 != 0 {
							t.Errorf("%s from %s to %s is unaligned", name, stored, want)
						}
					}
					if x, _ := s.Tensor("ids"); !bytes.Equal(x.Data.Bytes, ids.Data.Bytes) {
						t.Errorf("integers became %v", x.Data)
					}
					stays := aligned && stored == want
					if got := address(s, "w") == address(origin, "w"); got != stays {
						t.Errorf("%s to %s, aligned %t: in its own file %t", stored, want, aligned, got)
					}
					if got := names(t, cache); (len(got) == 1) != (!stays && rows > 2) {
						t.Errorf("%d rows, %s to %s, aligned %t: the cache has %q", rows, stored, want, aligned, got)
					}
					must(t, s.Close())
				}
			}
		}
	}
}

func TestRanksShareOneCopy(t *testing.T) {
	dir, cache := t.TempDir(), t.TempDir()
	must(t, Write(dir, []Source{ramp("w", kernels.Float16, 600, 512)}))
	digest, err := open(t, dir).Digest()
	must(t, err)
	// A torn copy, the draft of a killed rank, and a copy that nobody uses.
	name, old := digest+".float32.safetensors", hashOf("old")+".float32.safetensors"
	for _, name := range []string{name, "." + name + ".01.draft", old} {
		must(t, os.WriteFile(filepath.Join(cache, name), []byte("half"), 0o600))
	}
	must(t, os.Chtimes(filepath.Join(cache, old), time.Time{}, time.Now().Add(-2*evictAfter)))
	sets := make([]*Set, 4)
	var ranks errgroup.Group
	for i := range sets {
		origin := open(t, dir)
		ranks.Go(func() (err error) {
			sets[i], err = origin.As(kernels.Float32, cache)
			return err
		})
	}
	must(t, ranks.Wait())
	for i, s := range sets {
		defer s.Close()
		checkRamp(t, s, "w", kernels.Float32)
		if !os.SameFile(s.owned[0].info, sets[0].owned[0].info) {
			t.Errorf("rank %d has a copy of its own", i)
		}
		if got, _ := s.Digest(); got != digest {
			t.Errorf("the copy's digest is %s, want %s", got, digest)
		}
	}
	if got := names(t, cache); !slices.Equal(got, []string{name}) {
		t.Errorf("the cache has %q", got)
	}
}

func TestDigestIsRemembered(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	dir := t.TempDir()
	path := filepath.Join(dir, ModelFile)
	must(t, Write(dir, []Source{ramp("w", kernels.Float32, smallFile/4)}))
	content, err := os.ReadFile(path)
	must(t, err)
	change := func(at time.Time) string {
		content[len(content)-1]++
		must(t, os.WriteFile(path, content, 0o600))
		must(t, os.Chtimes(path, at, at))
		return fmt.Sprintf("%x", sha256.Sum256(content))
	}
	check := func(what, want string) {
		t.Helper()
		if got, err := open(t, dir).Digest(); got != want {
			t.Errorf("%s: %s, %v; want %s", what, got, err, want)
		}
	}
	then := time.Now().Add(-time.Hour)
	first := change(then)
	check("at first", first)
	change(then)
	check("with the same size and time, it is not read", first)
	check("after a change", change(then.Add(time.Minute)))

	named := change(then)
	blob := filepath.Join(dir, "blobs", named)
	must(t, os.Mkdir(filepath.Dir(blob), 0o700))
	must(t, os.Rename(path, blob))
	must(t, os.Symlink(blob, path))
	must(t, open(t, dir).Verify())
	check("in the hub's cache", change(then.Add(time.Minute)))
	if err := open(t, dir).Verify(); err == nil || !strings.Contains(err.Error(), named+" is damaged") {
		t.Errorf("a file of the hub's cache that has changed: %v", err)
	}
}

func TestSnapshotsShareEqualTensors(t *testing.T) {
	dir := t.TempDir()
	must(t, Write(dir, three()))
	var first, second Snapshot
	x, err := first.Tensor(open(t, dir), "b", kernels.BFloat16)
	must(t, err)
	y, err := second.Tensor(open(t, dir), "b", kernels.BFloat16)
	must(t, err)
	if &x.Bytes[0] != &y.Bytes[0] {
		t.Error("two snapshots of one tensor have a copy each")
	}
	first.Close()
	checkRamp(t, &Set{tensors: map[string]tensor{"b": {Tensor: checkpoint.Tensor{Data: y}}}}, "b", kernels.BFloat16)
	second.Close()
	if len(blocks.open) > 0 {
		t.Errorf("%d blocks outlive their snapshots", len(blocks.open))
	}
}
