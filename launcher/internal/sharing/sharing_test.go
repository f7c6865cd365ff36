package sharing

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestAnswer(t *testing.T) {
	p := NewProbe(t.TempDir(), false)
	// The owner of the marker counts, because the launcher's user ID may be from another user namespace.
	p.UID++
	if got := p.Answer(); got != (control.FolderAccess{}) {
		t.Errorf("the marker's owner reports %+v, want nothing", got)
	}
	p.Close()
	if left, err := os.ReadDir(p.Dir); err != nil || len(left) > 0 {
		t.Errorf("after Close, the directory has %v (%v)", left, err)
	}
	p.Marker = ""
	if got := p.Answer(); got.Owner != p.UID || got.UID != os.Geteuid() || !got.Writes {
		t.Errorf("another user reports %+v, want write access and owner %d", got, p.UID)
	}
}

func TestShareExplainsWhatIsMissing(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "step-5"), 0o700); err != nil {
		t.Fatal(err)
	}
	p := NewProbe(dir, true)
	defer p.Close()
	for _, c := range []struct {
		access control.FolderAccess
		want   string
	}{
		{control.FolderAccess{User: "agent", Hidden: true}, "who can't reach that directory"},
		{control.FolderAccess{User: "agent", Writes: true, Closed: "step-5"}, "who can't read step-5 there: allow it with setfacl"},
		{control.FolderAccess{User: "agent"}, "who can't write there"}, // only an empty directory is shared
		{control.FolderAccess{User: "agent", Writes: true}, ""},
	} {
		if got := p.Share(c.access); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("Share(%+v) = %q, want %q", c.access, got, c.want)
		}
	}
}

// A file that will be replaced must not appear early, because programs may be waiting for it.
func TestPrepareFileCreatesOnlyAppendedFiles(t *testing.T) {
	for replaced, want := range map[bool]int{true: 0, false: 1} {
		dir := filepath.Join(t.TempDir(), "new")
		if err := PrepareFile(filepath.Join(dir, "result"), replaced, os.Geteuid()); err != nil {
			t.Fatal(err)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != want {
			t.Errorf("replaced = %v: the directory has %v (%v), want %d files", replaced, files, err, want)
		}
	}
}
