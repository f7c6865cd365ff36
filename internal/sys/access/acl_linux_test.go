package access

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestAllowAddsOnlyThatUser(t *testing.T) {
	path := filepath.Join(t.TempDir(), "model")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Allow(path, 4002); errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	// This masks the entry of 4002, as creating a file with mode 0600 masks inherited entries.
	if err := errors.Join(os.Chmod(path, 0o600), Allow(path, 4001)); err != nil {
		t.Fatal(err)
	}
	got, err := read(path, 0)
	want := []entry{{tagOwner, 6, noID}, {tagUser, 6, 4001}, {tagUser, 0, 4002}, {tagGroup, 0, noID}, {tagMask, 6, noID}, {tagOther, 0, noID}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("list %v, error %v, want %v", got, err, want)
	}
}
