package disk

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// TestKilledWriter starts itself as a process that is killed in the middle of a file.
func TestKilledWriter(t *testing.T) {
	if dir := os.Getenv("DISK_TEST_WRITER"); dir != "" {
		if _, err := Lock(t.Context(), dir, nil); err != nil {
			t.Fatal(err)
		}
		t.Fatal(atomicfile.Write(filepath.Join(dir, "file"), atomicfile.Options{}, func(w io.Writer) error {
			fmt.Fprint(w, "half")
			fmt.Println("writing")
			_, err := io.ReadAll(os.Stdin)
			return err
		}))
	}
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	writer := exec.Command(os.Args[0], "-test.run", "^TestKilledWriter$")
	writer.Env = append(os.Environ(), "DISK_TEST_WRITER="+dir, "GOGC=off") // a collected file would lose its lock
	_, err1 := writer.StdinPipe()
	out, err2 := writer.StdoutPipe()
	if err := errors.Join(err1, err2, atomicfile.WriteBytes(path, atomicfile.Options{}, []byte("old")), writer.Start()); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "writing\n" {
		t.Errorf("the writer says %q, %v", line, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, err := Lock(ctx, dir, cancel); !errors.Is(err, context.Canceled) {
		t.Errorf("while the writer lives, Lock returns %v", err)
	}
	writer.Process.Kill()
	writer.Wait()
	unlock, err := Lock(t.Context(), dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	before, _ := os.ReadDir(dir)
	atomicfile.Sweep(dir, "file")
	after, _ := os.ReadDir(dir)
	if text, _ := os.ReadFile(path); string(text) != "old" || len(before) != 2 || len(after) != 1 {
		t.Errorf("the file has %q; the folder has %v, and after a sweep %v", text, before, after)
	}
}
