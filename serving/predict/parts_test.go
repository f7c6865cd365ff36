package predict_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/predict"
)

// TestAMendedInput has the same command go on where the input was at fault.
func TestAMendedInput(t *testing.T) {
	dir, input, output := double(t, 1), file(t, "in.csv", "x\none\n"), filepath.Join(t.TempDir(), "out.csv")
	if err := all(dir, input, nil, output); err == nil || !strings.Contains(err.Error(), `"one" is not a number`) {
		t.Fatal(err)
	}
	if err := os.WriteFile(input, []byte("x\n1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := all(dir, input, nil, output); err != nil {
		t.Error(err)
	}
}

// begin claims an output, and tells how many parts of 64 rows are there.
func begin(t *testing.T, dir, input, output string) (*predict.Worker, int, *predict.Claim) {
	t.Helper()
	p, err := predict.New(predict.Request{Bundle: dir, Input: input, Output: output, Batch: 64}, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	w, err := predict.NewWorker(p, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	done, claim, err := p.Begin()
	if err != nil {
		t.Fatal(err)
	}
	return w, done, claim
}

// TestGoesOn stops in the middle, and computes what is missing after that.
func TestGoesOn(t *testing.T) {
	dir, input, output := double(t, 1), "x\n", filepath.Join(t.TempDir(), "out.csv")
	want := "y\n"
	for i := range rows {
		input += fmt.Sprintln(i)
		want += fmt.Sprintln(2 * i)
	}
	input = file(t, "in.csv", input)
	w, done, claim := begin(t, dir, input, output)
	if err := w.Part(2); err != nil || done != 0 {
		t.Fatal(err, done)
	}
	if p, err := predict.Read(output); err != nil {
		t.Error(err)
	} else if _, _, err := p.Begin(); err == nil || !strings.Contains(err.Error(), "is in use by another gorun predict") {
		t.Errorf("a second one at once: %v", err)
	}
	if err := claim.Close(); err != nil {
		t.Fatal(err)
	}
	other, err := predict.New(predict.Request{Bundle: dir, Input: input, Output: output, Batch: 65}, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := other.Begin(); err == nil || !strings.Contains(err.Error(), "holds parts from a different input") {
		t.Errorf("another plan: %v", err)
	}
	w, done, claim = begin(t, dir, input, output)
	if done != 1 {
		t.Errorf("%d parts are done, want 1", done)
	}
	var computed atomic.Int64
	if err := predict.Run(t.Context(), w, 2, func(n int) { computed.Add(int64(n)) }); err != nil {
		t.Fatal(err)
	}
	if n := computed.Load(); n != rows-predict.PartRows {
		t.Errorf("%d rows were computed the second time, want %d", n, rows-predict.PartRows)
	}
	if err := errors.Join(w.Finish(), claim.Close()); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(output); err != nil || string(got) != want {
		t.Errorf("%d bytes, want %d (%v)", len(got), len(want), err)
	}
	if _, _, err := other.Begin(); err == nil || !strings.Contains(err.Error(), "exists: remove it") {
		t.Errorf("the output is there: %v", err)
	}
}

// rank is one of several that meet in a barrier.
type rank struct {
	number int
	meet   func(rank int) error
}

func (r rank) Rank() int      { return r.number }
func (r rank) Size() int      { return 3 }
func (r rank) Barrier() error { return r.meet(r.number) }

var errLost = errors.New("lost")

// TestShare loses a rank in the second round. In the next generation all rows come to be.
func TestShare(t *testing.T) {
	dir, input := double(t, 1), "x\n"
	const parts = 7
	for i := range parts*predict.PartRows - 5 {
		input += fmt.Sprintln(i)
	}
	output := filepath.Join(t.TempDir(), "out.npy")
	p, err := predict.New(predict.Request{Bundle: dir, Input: file(t, "in.csv", input), Output: output, Batch: 512}, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	_, claim, err := p.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer claim.Close()
	w, err := predict.NewWorker(p, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	generation := func(dies int) (errs [3]error) {
		var mu sync.Mutex
		met := sync.NewCond(&mu)
		count, round, dead := 0, 0, false
		meet := func(rank int) error {
			mu.Lock()
			defer mu.Unlock()
			if rank == dies && round == 1 {
				dead = true
				met.Broadcast()
				return errLost
			}
			mine := round
			count++
			if count == 3 {
				count = 0
				round++
				met.Broadcast()
			}
			for round == mine && !dead {
				met.Wait()
			}
			if round == mine {
				return errLost
			}
			return nil
		}
		var running sync.WaitGroup
		for n := range errs {
			own := w.Clone()
			running.Go(func() { errs[n] = predict.Share(t.Context(), own, rank{n, meet}, func(int) {}) })
		}
		running.Wait()
		return errs
	}
	for n, err := range generation(1) {
		if !errors.Is(err, errLost) {
			t.Errorf("rank %d: %v", n, err)
		}
	}
	if p.Done(6) {
		t.Error("the last part is there after two rounds of three")
	}
	for n, err := range generation(-1) {
		if err != nil {
			t.Errorf("rank %d: %v", n, err)
		}
	}
	if err := w.Finish(); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(output)
	if err != nil {
		t.Fatal(err)
	}
	got = got[len(got)-4*p.Rows:]
	for i := range p.Rows {
		if v := math.Float32frombits(binary.LittleEndian.Uint32(got[4*i:])); v != float32(2*i) {
			t.Fatalf("row %d is %v, want %v", i, v, 2*i)
		}
	}
}

// TestAFolderOfOthers has files where parts are to lie: none of them becomes an answer, and
// none is lost.
func TestAFolderOfOthers(t *testing.T) {
	dir, input, output := double(t, 1), file(t, "in.csv", "x\n1\n"), filepath.Join(t.TempDir(), "out.csv")
	put := func(name string) string {
		t.Helper()
		path := filepath.Join(output+".parts", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("other"), 0o644)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, name := range []string{"part-00000000", "notes.txt"} {
		path := put(name)
		if err := all(dir, input, nil, output); err == nil || !strings.Contains(err.Error(), "out.csv.parts holds "+name+" but no plan.json") {
			t.Errorf("beside %s: %v", name, err)
		}
		if text, err := os.ReadFile(path); err != nil || string(text) != "other" {
			t.Errorf("%s is %q now (%v)", name, text, err)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}

	put(".new-123") // as of a plan whose writer was killed
	p, err := predict.New(predict.Request{Bundle: dir, Input: input, Output: output, Batch: 100}, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	_, claim, err := p.Begin()
	if err != nil {
		t.Fatal(err)
	}
	if err := claim.Close(); err != nil {
		t.Fatal(err)
	}
	stuck := put("part-x/file") // a folder that isn't empty can't be removed as a part is
	if err := all(dir, input, nil, output); err == nil {
		t.Error("nothing is said of what is left")
	}
	if _, err := predict.Read(output); err != nil {
		t.Errorf("the plan went before the parts: %v", err)
	}
	if err := errors.Join(os.Remove(output), os.RemoveAll(filepath.Dir(stuck))); err != nil {
		t.Fatal(err)
	}
	notes := put("notes.txt")
	if err := all(dir, input, nil, output); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(output); err != nil || string(text) != "y\n2\n" {
		t.Errorf("the answer is %q (%v)", text, err)
	}
	if left, err := filepath.Glob(output + ".parts/*"); err != nil || len(left) != 1 || left[0] != notes {
		t.Errorf("left are %v, want %s (%v)", left, notes, err)
	}
}

// TestAnOutputThatAppears is there only when the answers are.
func TestAnOutputThatAppears(t *testing.T) {
	dir, input, output := double(t, 1), file(t, "in.csv", "x\n1\n"), filepath.Join(t.TempDir(), "out.csv")
	w, _, claim := begin(t, dir, input, output)
	defer claim.Close()
	if err := w.Part(0); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(output, []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := w.Finish(); err == nil || !strings.Contains(err.Error(), "out.csv exists: remove it") {
		t.Error(err)
	}
	if text, err := os.ReadFile(output); err != nil || string(text) != "mine" {
		t.Errorf("the file is %q now (%v)", text, err)
	}
	if p, err := predict.Read(output); err != nil || !p.Done(0) {
		t.Errorf("the answers are lost: %v", err)
	}
}

func TestLargeRowsMakeSmallParts(t *testing.T) {
	const width, count = 1 << 20, 5 // 8 MiB in and out per row
	var numbers []byte
	for i := range count {
		numbers = append(append(numbers, floats(float32(i))...), make([]byte, 4*(width-1))...)
	}
	header := fmt.Sprintf("{'descr': '<f4', 'fortran_order': False, 'shape': (%d, %d), }", count, width)
	input := file(t, "in.npy", fmt.Sprintf("\x93NUMPY\x01\x00\x76\x00%-117s\n%s", header, numbers))
	output := filepath.Join(t.TempDir(), "out.npy")
	_, _, claim := begin(t, double(t, width), input, output)
	defer claim.Close()
	p, err := predict.Read(output) // as a rank does
	if err != nil || p.Parts() != 2 {
		t.Fatalf("%d parts, want 2: %v", p.Parts(), err)
	}
	w, err := predict.NewWorker(p, engine.Open)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Part(0), w.Part(1), w.Finish()); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(output)
	if err != nil || len(got) < len(numbers) {
		t.Fatalf("%d bytes: %v", len(got), err)
	}
	for i := range count {
		if first := got[len(got)-4*width*(count-i):][:4]; string(first) != string(floats(float32(2*i))) {
			t.Errorf("row %d begins with % x, want %d", i, first, 2*i)
		}
	}
}
