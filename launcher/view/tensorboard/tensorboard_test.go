package tensorboard

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

var run = view.Run{Job: "3a85", Started: time.Unix(1e9, 0), Settings: []view.Setting{{Name: "lr", Value: "0.5"}}}

const runName = "20010909-014640-3a85"

// steps returns a batch in which the loss is 100*generation + step.
func steps(generation, from, to int) (b view.Batch) {
	for step := from; step <= to; step++ {
		b.Steps = append(b.Steps, journal.Metrics{T: 1e9 + float64(step)/1e3, Generation: uint64(generation), Size: 2, Step: step, Loss: new(float64(100*generation + step))})
	}
	return b
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func show(t *testing.T, v view.View, batches ...view.Batch) {
	t.Helper()
	for _, b := range batches {
		if err := v.Show(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
}

func finish(t *testing.T, v view.View, batches ...view.Batch) {
	t.Helper()
	show(t, v, batches...)
	if err := v.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// fields returns the values of a protobuf message's field, without their length prefixes.
func fields(m []byte, field protowire.Number) (all [][]byte) {
	for len(m) > 0 {
		number, kind, n := protowire.ConsumeTag(m)
		size := protowire.ConsumeFieldValue(number, kind, m[n:])
		value := m[n : n+size]
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		m = m[n+size:]
		if number == field {
			all = append(all, value)
		}
	}
	return all
}

type entry struct {
	step  int
	value []byte
}

// board holds the entries that a reader finds, by tag. scripts/interop/views checks such files with TensorBoard itself.
type board map[string][]entry

func (b board) read(t *testing.T, file []byte) {
	t.Helper()
	for first := true; len(file) > 0; first = false {
		size := binary.LittleEndian.Uint64(file)
		event := file[12 : 12+size]
		if binary.LittleEndian.Uint32(file[8:]) != maskedCRC(file[:8]) || binary.LittleEndian.Uint32(file[12+size:]) != maskedCRC(event) {
			t.Fatal("a record has a wrong checksum")
		}
		file = file[16+size:]
		if first != (len(fields(event, fileVersion)) == 1) {
			t.Fatal("the version is not the first record, or not only that")
		}
		step, _ := protowire.ConsumeVarint(fields(event, 2)[0])
		for range fields(event, sessionLog) {
			for tag := range b {
				b[tag] = slices.DeleteFunc(b[tag], func(e entry) bool { return e.step >= int(step) })
			}
		}
		for _, s := range fields(event, summary) {
			for _, value := range fields(s, 1) {
				tag := string(fields(value, 1)[0])
				b[tag] = append(b[tag], entry{int(step), value})
			}
		}
	}
}

func (b board) curve(tag string) (points string) {
	for _, e := range b[tag] {
		points += fmt.Sprintf(" %d:%v", e.step, math.Float32frombits(binary.LittleEndian.Uint32(fields(e.value, 2)[0])))
	}
	return points
}

func readFolder(t *testing.T, dir string) board {
	b := board{}
	for _, e := range must(os.ReadDir(filepath.Join(dir, runName))) {
		b.read(t, must(os.ReadFile(filepath.Join(dir, runName, e.Name()))))
	}
	return b
}

func TestARecordIsWhatTensorBoardWrites(t *testing.T) {
	const want = "1a00000000000000129bd82d09000000000000f83f10072a0d0a0b0a046c6f7373150000803ec9d07b8d" // from TensorBoard's RecordWriter
	if got := hex.EncodeToString(appendEvent(nil, 1.5, 7, summary, message{}.withScalar("loss", 0.25))); got != want {
		t.Errorf("the record is\n%s, want\n%s", got, want)
	}
}

func TestUndoneStepsVanishAndTheirEventsStay(t *testing.T) {
	dir := t.TempDir()
	lost := func(step int, detail string) view.Batch {
		return view.Batch{Events: []control.Event{{Event: control.EventRankLost, Step: step, Detail: detail}}}
	}
	finish(t, must(Open(dir, nil, run)), steps(1, 1, 5), lost(4, "one"), lost(5, "<b>two\n# lines"), steps(2, 3, 4))
	b := readFolder(t, dir)
	if got, want := b.curve("loss"), " 1:101 2:102 3:203 4:204"; got != want {
		t.Errorf("the loss is%s, want%s", got, want)
	}
	texts := b["gorun.events/rank-lost"]
	if len(texts) != 1 || texts[0].step != 3 {
		t.Fatalf("texts %v, want one at step 3", texts)
	}
	lines := slices.Collect(strings.Lines(string(fields(fields(texts[0].value, 8)[0], 8)[0])))
	if len(lines) != 2 || lines[0] != "    one\n" || !strings.HasPrefix(lines[1], "    <b>two") {
		t.Errorf("the text is %q, want two lines of code", lines)
	}
}

func TestAKeeperGoesOnAfterOneWhoseClockWasAhead(t *testing.T) {
	dir := t.TempDir()
	finish(t, must(Open(dir, nil, run)), steps(1, 1, 3))
	first := must(filepath.Glob(filepath.Join(dir, runName, "*")))[0]
	if err := os.Rename(first, filepath.Join(dir, runName, fileName(time.Now().Unix()+3600))); err != nil {
		t.Fatal(err)
	}
	inherited := run
	inherited.Inherited = true
	finish(t, must(Open(dir, nil, inherited)), steps(1, 2, 4))
	if got, want := readFolder(t, dir).curve("loss"), " 1:101 2:102 3:103 4:104"; got != want {
		t.Errorf("the loss is%s, want%s", got, want)
	}
}

func TestValuesThatAreNotFiniteAreLeftOut(t *testing.T) {
	dir, batch := t.TempDir(), steps(1, 1, 4)
	batch.Steps[1].Loss, batch.Steps[2].Loss = nil, new(1e300)
	batch.Steps[1].Values = &control.Values{"a": 1}
	batch.Steps[1].Histograms = &control.Histograms{{Name: "w", Max: 1}}
	batch.End = &job.Verdict{OK: true}
	finish(t, must(Open(dir, nil, run)), batch)
	b := readFolder(t, dir)
	if got, want := b.curve("loss")+b.curve("a"), " 1:101 4:104 2:1"; got != want {
		t.Errorf("loss and a are%s, want%s", got, want)
	}
	for _, tag := range []string{"gorun.parameters/w", "_hparams_/session_start_info", "_hparams_/session_end_info"} {
		if len(b[tag]) != 1 {
			t.Errorf("%s is there %d times, want once", tag, len(b[tag]))
		}
	}
}

func TestSettingsHaveTypes(t *testing.T) {
	const number, text, truth = 2, 3, 4
	for value, want := range map[string]protowire.Number{"1e-3": number, "true": truth, "adam": text, "NaN": text, "inf": text, "18446744073709551557": text} {
		if got, _, _ := protowire.ConsumeTag(typed(value)); got != want {
			t.Errorf("%s is in field %d, want %d", value, got, want)
		}
	}
}

func TestNothingIsLostWhileAFolderCannotBeWritten(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(dir, nil, 0o666); err != nil {
		t.Fatal(err)
	}
	v := must(Open(dir, nil, run))
	show(t, v, steps(1, 1, 2))
	if err := v.Show(t.Context(), steps(1, 3, 3)); fmt.Sprint(err) != "cannot write to "+filepath.Join(dir, runName)+": not a directory" {
		t.Errorf("the error is %v", err)
	}
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	finish(t, v, steps(1, 3, 3))
	if got, want := readFolder(t, dir).curve("loss"), " 1:101 2:102 3:103"; got != want {
		t.Errorf("the loss is%s, want%s", got, want)
	}
}

func TestAStoreGetsWholeFilesNowAndThen(t *testing.T) {
	server := storetest.New()
	defer server.Close()
	dir := "s3://" + storetest.Bucket + "/board/"
	check := func(files int, want string) {
		t.Helper()
		bucket, b := must(store.Open(dir+runName, server.Lookup)), board{}
		defer bucket.Close()
		objects := must(bucket.List(t.Context()))
		for _, o := range objects {
			body, _, err := bucket.Get(t.Context(), o.Name)
			b.read(t, must(io.ReadAll(must(body, err))))
			body.Close()
		}
		if got := b.curve("loss"); len(objects) != files || got != want {
			t.Errorf("%d files with a loss of%s, want %d with%s", len(objects), got, files, want)
		}
	}
	v := must(Open(dir, server.Lookup, run))
	w := v.(*writer)
	show(t, v, steps(1, 1, 1))
	w.written = time.Now().Add(time.Hour) // prevent a periodic upload, even on a slow machine
	show(t, v, steps(1, 2, 2), steps(1, 3, 3))
	check(1, " 1:101")

	hung, giveUp := context.WithCancel(t.Context())
	server.Disturb(func(int, *http.Request) storetest.Fault { giveUp(); return storetest.Hangs })
	w.written = time.Now().Add(-Holds)
	if first, second := v.Show(hung, steps(1, 4, 4)), v.Show(hung, steps(1, 5, 5)); first != nil || second == nil {
		t.Errorf("a store that hangs gave %v and %v, want an error for the batch that was not taken", first, second)
	}
	server.Disturb(func(int, *http.Request) storetest.Fault { return storetest.None })
	finish(t, v, steps(1, 5, 5))
	check(3, " 1:101 2:102 3:103 4:104 5:105")

	finish(t, must(Open(dir, server.Lookup, run)), steps(1, 5, 6)) // a new leader
	check(4, " 1:101 2:102 3:103 4:104 5:105 6:106")
}

func TestCheck(t *testing.T) {
	for dir, want := range map[string]string{"logs": "<nil>", "oss://b/p": "does not support oss://", "gs://bucket/p": "no credentials", "s3://bucket/p": "AWS_ACCESS_KEY_ID is not set", "s3://": "want s3://BUCKET/PREFIX"} {
		if err := Check(dir, storetest.Nowhere().Lookup); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", dir, err, want)
		}
	}
}

// BenchmarkStep measures the cost per step at 1,000 steps per second in batches of 200.
func BenchmarkStep(b *testing.B) {
	v := must(Open(b.TempDir(), nil, run))
	defer v.Close(b.Context())
	batch := steps(1, 1, 200)
	for i := 0; b.Loop(); i++ {
		m := &batch.Steps[i%200]
		m.Step, m.T, m.GradNorm = i+1, float64(i)/1e3, 1
		if i%200 == 199 {
			if err := v.Show(b.Context(), batch); err != nil {
				b.Fatal(err)
			}
		}
	}
}
