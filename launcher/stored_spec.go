package launcher

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// storedSpec is how a detached job was started, as keepers store it. It is encrypted on disk, because it has
// tokens and forwarded variables, and state folders are often shared or backed up.
type storedSpec struct {
	Spec keepSpec
	Task []byte // what ranks are started with; nil for a job that can't resume
}

// sealSpec returns a spec in its stored form, and the paths of the other files that the job needs to resume.
func sealSpec(spec *keepSpec, key []byte) (sealed []byte, files []string, err error) {
	s := storedSpec{Spec: *spec}
	for _, path := range spec.offers {
		switch {
		case !spec.Record.Checkpoints:
		case filepath.Base(path) != spec.Task:
			files = append(files, path)
		default:
			if s.Task, err = os.ReadFile(path); err != nil {
				return nil, nil, err
			}
		}
	}
	text, err := json.Marshal(s)
	if err != nil {
		return nil, nil, err
	}
	box, err := specCipher(key)
	if err != nil {
		return nil, nil, err
	}
	return box.Seal(nil, nil, text, nil), files, nil
}

// openSpec reads what sealSpec has returned.
func openSpec(sealed, key []byte) (s storedSpec, err error) {
	box, err := specCipher(key)
	if err != nil {
		return s, err
	}
	text, err := box.Open(nil, nil, sealed, nil)
	if err != nil {
		return s, fmt.Errorf("its stored options are damaged: %w", err)
	}
	err = json.Unmarshal(text, &s)
	return s, err
}

func specCipher(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
