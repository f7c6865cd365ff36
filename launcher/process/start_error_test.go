package process

import (
	"bytes"
	"debug/elf"
	bin "encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// elfProgram returns the ELF headers of a program for the given machine and loader.
func elfProgram(t *testing.T, machine elf.Machine, loader string) string {
	var file bytes.Buffer
	h := elf.Header64{
		Ident: [16]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)},
		Type:  uint16(elf.ET_EXEC), Machine: uint16(machine), Version: uint32(elf.EV_CURRENT), Phoff: 64, Ehsize: 64, Phentsize: 56, Phnum: 1,
	}
	p := elf.Prog64{Type: uint32(elf.PT_INTERP), Off: 64 + 56, Filesz: uint64(len(loader)), Memsz: uint64(len(loader))}
	for _, part := range []any{h, p, []byte(loader)} {
		if err := bin.Write(&file, bin.LittleEndian, part); err != nil {
			t.Fatal(err)
		}
	}
	return file.String()
}

// TestUnstarted checks the explanations for programs that the kernel refuses to execute.
func TestUnstarted(t *testing.T) {
	if runtime.GOARCH != "amd64" || runtime.GOOS != "linux" {
		t.Skip("the programs are for Linux on amd64")
	}
	for name, c := range map[string]struct {
		content string
		mode    os.FileMode
		want    string
	}{
		"windows":     {"#!/bin/sh\r\necho hi\r\n", 0o755, `it has Windows line endings, so its first line asks for "/bin/sh\r": run sed -i 's/\r$//' ./windows`},
		"interpreter": {"#!/no/such/python -u\n", 0o755, "its interpreter /no/such/python: no such file or directory"},
		"none":        {"#!\n", 0o755, "its first line names no interpreter"},
		"plain":       {"echo hi\n", 0o755, "it has no first line that names its interpreter: add one, such as #!/bin/sh, or pass the interpreter: gorun sh ./plain"},
		"empty":       {"", 0o755, "it is empty"},
		"arm64":       {elfProgram(t, elf.EM_AARCH64, ""), 0o755, "it is a program for another CPU architecture (EM_AARCH64): build it for amd64"},
		"musl":        {elfProgram(t, elf.EM_X86_64, "/lib/ld-none.so.1\x00"), 0o755, "it was built for another system, and its loader /lib/ld-none.so.1 is missing here"},
		"exe":         {"MZ\x90\x00", 0o755, "it is a program for Windows"},
		"short":       {"\x7fELF", 0o755, "it is damaged"},
		"mode":        {"#!/bin/sh\n", 0o644, "it is not executable: chmod +x it"},
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		err := (&exec.Cmd{Path: path, Args: []string{path}}).Run()
		if err == nil {
			t.Errorf("%s: it ran", name)
			continue
		}
		if got := startError(path, "./"+name, "", err); !strings.HasPrefix(got.Error(), "./"+name+": "+c.want) {
			t.Errorf("%s: %v: %v, want %s", name, err, got, c.want)
		}
	}
	gone := filepath.Join(t.TempDir(), "gone")
	err := (&exec.Cmd{Path: "/bin/sh", Dir: gone}).Run()
	if got := startError("/bin/sh", "sh", gone, err); got.Error() != "working directory "+gone+": no such file or directory" {
		t.Error(got)
	}
}
