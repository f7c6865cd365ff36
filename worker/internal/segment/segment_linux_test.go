package segment

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/testutil/freeze"
)

const (
	testPieces = 4
	testLength = 8 // of a piece
)

// doubling is work that shows a piece that has run twice, or by half: x becomes 2x + 1.
type doubling struct {
	x     []float32
	point func() // is called wherever a writer may end
}

func (d doubling) Pieces() int { d.point(); return testPieces }

func (d doubling) Changes(i int) [3][]float32 {
	d.point()
	x := d.x[i*testLength:][:testLength]
	return [3][]float32{x[:3], nil, x[3:]}
}

func (d doubling) Run(i int) {
	for k := range testLength {
		if k%(testLength/2) == 0 {
			d.point()
		}
		d.x[i*testLength+k] = 2*d.x[i*testLength+k] + 1
	}
	d.point()
}

// shown maps a segment, and returns a change that doubles it twice.
func shown(t *testing.T, s *Segment, point func()) ([]float32, *Change) {
	t.Helper()
	w, err := Reserve(s.bytes)
	must(t, err)
	must(t, w.Show(s, 0, s.bytes))
	d := doubling{unsafe.Slice((*float32)(unsafe.Pointer(&w.Bytes[0])), testPieces*testLength), point}
	return d.x, &Change{Generation: 1, Turn: 1, Writers: 2, Work: [Phases]Work{d, d}}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fresh(t *testing.T) (*Segment, []float32, *Change) {
	s, err := Create(Pages(1), func([]byte) error { return nil })
	must(t, err)
	t.Cleanup(func() { s.Close() })
	x, c := shown(t, s, func() {})
	for i := range x {
		x[i] = float32(i)
	}
	must(t, s.Fence(t.Context(), 1))
	s.Decide(c, true)
	return s, x, c
}

func doubledTwice(t *testing.T, x []float32, what string) {
	t.Helper()
	for i, v := range x {
		if want := float32(4*i + 3); v != want {
			t.Fatalf("%s: x[%d] = %v, want %v", what, i, v, want)
		}
	}
}

// order tells another process to finish the change, and where to stand still.
type order struct {
	Offer      Offer
	Generation uint64
	Point      int
}

const orderVariable = "SEGMENT_TEST_ORDER"

// TestWriter is that process.
func TestWriter(t *testing.T) {
	var o order
	if json.Unmarshal([]byte(os.Getenv(orderVariable)), &o) != nil {
		t.Skip("other tests start it")
	}
	s, err := Open(o.Offer)
	must(t, err)
	_, c := shown(t, s, func() {
		o.Point--
		if o.Point == -1 {
			fmt.Println("there")
			os.Stdin.Read(make([]byte, 1))
		}
	})
	must(t, s.Fence(t.Context(), o.Generation))
	must(t, s.Finish(c))
}

// writer starts a process that writes, and returns it once it stands at a point; nil if it has finished before.
func writer(t *testing.T, s *Segment, generation uint64, point int) *exec.Cmd {
	t.Helper()
	text, err := json.Marshal(order{s.Offer(), generation, point})
	must(t, err)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestWriter$")
	cmd.Env = append(os.Environ(), orderVariable+"="+string(text), "GORACE=atexit_sleep_ms=0")
	_, err = cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	if line, _ := bufio.NewReader(out).ReadString('\n'); line == "there\n" {
		return cmd
	}
	must(t, cmd.Wait())
	return nil
}

// TestDeathTearsNothing kills a writer at each point, and then the process that goes on for it.
func TestDeathTearsNothing(t *testing.T) {
	for point := 0; ; point++ {
		s, x, c := fresh(t)
		first := writer(t, s, 1, point)
		if first == nil {
			if point < Phases*testPieces*4 {
				t.Fatalf("a writer has only %d points", point)
			}
			return
		}
		must(t, first.Process.Kill())
		if second := writer(t, s, 2, point%7); second != nil {
			must(t, second.Process.Kill())
			second.Wait()
		}
		must(t, s.Fence(t.Context(), 3))
		must(t, s.Finish(c))
		doubledTwice(t, x, fmt.Sprint("killed at point ", point))
		first.Wait()
	}
}

func TestFenceEndsAStoppedWriter(t *testing.T) {
	s, x, c := fresh(t)
	stopped := writer(t, s, 1, 3) // in the midst of a piece
	must(t, freeze.Process(stopped.Process.Pid))
	must(t, s.Fence(t.Context(), 1))
	if process, err := s.staleWriter(); process != 0 || err != nil {
		t.Fatalf("a writer of the same generation is a straggler: %d, %v", process, err)
	}
	must(t, s.Fence(t.Context(), 2))
	must(t, s.Finish(c))
	stopped.Process.Signal(syscall.SIGCONT)
	if err := stopped.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("the stopped writer ended with %v, want it killed", err)
	}
	doubledTwice(t, x, "after the fence")
}

func TestFencedWriterWritesNothing(t *testing.T) {
	s, x, c := fresh(t)
	late, err := Open(s.Offer())
	must(t, err)
	defer late.Close()
	must(t, s.Fence(t.Context(), 2))
	must(t, late.Fence(t.Context(), 1))
	if err := late.Write(c, 0, 0); !errors.Is(err, ErrFenced) || x[0] != 0 {
		t.Errorf("a write of generation 1 in 2 gave %v and x[0] = %v, want ErrFenced and 0", err, x[0])
	}
}

func TestFirstProposalWins(t *testing.T) {
	s, _, _ := fresh(t)
	for i, x := range []struct {
		generation, turn uint64
		commit, want     bool
	}{{1, 1, false, true}, {1, 2, false, false}, {1, 2, true, false}, {2, 1, true, true}, {1, 3, true, false}, {2, 1, false, true}} {
		if got := s.Decide(&Change{Generation: x.generation, Turn: x.turn}, x.commit); got != x.want {
			t.Errorf("proposal %d, %+v: committed is %v", i, x, got)
		}
	}
}

func TestOpenTakesOnlyWhatIsOffered(t *testing.T) {
	s, _, _ := fresh(t)
	info, err := os.Stat(fmt.Sprintf("/proc/self/fd/%d", s.fd))
	must(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("the segment's mode is %v, want it private", info.Mode())
	}
	for _, word := range []int{offerDescriptor, offerBytes, offerNonce, offerNonce + 1} {
		o := s.Offer()
		o[word] = 0
		if _, err := Open(o); err == nil {
			t.Errorf("an offer with another word %d was opened", word)
		}
	}
}

func TestKeptWindowIsPrivate(t *testing.T) {
	s, x, _ := fresh(t)
	w, err := Reserve(s.bytes)
	must(t, err)
	must(t, w.Keep(s))
	own := unsafe.Slice((*float32)(unsafe.Pointer(&w.Bytes[0])), len(x))
	own[1]++
	if own[1] != 2 || x[1] != 1 {
		t.Errorf("after a write the window has %v and the segment %v, want 2 and 1", own[1], x[1])
	}
}
