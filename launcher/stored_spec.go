package launcher

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// storedSpec is the stored description of how a detached job was started. It is encrypted on disk, because it
// contains tokens and forwarded environment variables, and state directories are often shared or backed up.
type storedSpec struct {
	Spec coordinatorSpec
	Task []byte // the encoded control.Task; nil for a job that can't resume
}

// sealSpec encodes and encrypts a job's description for the job store. It also returns the paths of the other files
// that the job needs to resume.
func sealSpec(spec *coordinatorSpec, key []byte) (sealed []byte, files []string, err error) {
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

// openSpec decrypts and decodes the result of sealSpec.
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
