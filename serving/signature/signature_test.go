package signature

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
)

// signed is a bundle that the key has signed, and the key.
func signed(t *testing.T) (dir string, key *ecdsa.PrivateKey) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "digits")
	add(t, dir)
	key = fresh(t, elliptic.P256())
	if err := Sign(dir, key); err != nil {
		t.Fatal(err)
	}
	return dir, key
}

// add adds a version, that answers with its input.
func add(t *testing.T, dir string) {
	t.Helper()
	_, err := bundle.Write(dir, bundle.Version{Model: onnxtest.Elementwise("Identity", 1)})
	if err != nil {
		t.Fatal(err)
	}
}

func fresh(t *testing.T, curve elliptic.Curve) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func TestWhoHasSigned(t *testing.T) {
	dir, key := signed(t)
	other := fresh(t, elliptic.P384())
	contents, err := Verify(dir, Keys{&other.PublicKey, &key.PublicKey})
	if err != nil || contents["1/model.onnx"] == "" || contents["SHA256SUMS"] == "" || contents["model.sig"] != "" {
		t.Errorf("%v, %v", contents, err)
	}
	if _, err := Verify(dir, Keys{&other.PublicKey}); !errors.Is(err, ErrUntrusted) || !strings.Contains(err.Error(), "not by one of the given keys") {
		t.Errorf("by a key that has not signed: %v", err)
	}
	if err := Sign(dir, other); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(dir, Keys{&other.PublicKey}); err != nil {
		t.Errorf("signed anew, on P-384: %v", err)
	}
	add(t, dir)
	if _, err := Verify(dir, Keys{&other.PublicKey}); !errors.Is(err, ErrUntrusted) || !strings.Contains(err.Error(), "is not signed: run gorun bundle sign") {
		t.Errorf("after another version: %v", err)
	}
	if _, err := Verify(dir, nil); err != nil {
		t.Errorf("where nobody need have signed: %v", err)
	}
}

func TestTheSameBundleHasTheSameSignature(t *testing.T) {
	dir, key := signed(t)
	first, err := bundle.Signature(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := Sign(dir, key); err != nil {
		t.Fatal(err)
	}
	if again, err := bundle.Signature(dir); err != nil || !bytes.Equal(first, again) {
		t.Errorf("%v\n%s\n%s", err, first, again)
	}
}

// TestWhatWasNotSigned changes bundles after they were signed, their list of digests with
// them: only the signature can tell.
func TestWhatWasNotSigned(t *testing.T) {
	for want, change := range map[string]func(dir string) error{
		"1/model.onnx does not match its signed digest": func(dir string) error {
			path := filepath.Join(dir, "1", "model.onnx")
			data, err := os.ReadFile(path)
			data[len(data)/2] ^= 1
			return errors.Join(err, os.WriteFile(path, data, 0o644))
		},
		"1/extra is not signed":                 func(dir string) error { return os.WriteFile(filepath.Join(dir, "1", "extra"), nil, 0o644) },
		`"1/MLmodel" was signed and is missing`: func(dir string) error { return os.Remove(filepath.Join(dir, "1", "MLmodel")) },
	} {
		dir, key := signed(t)
		if err := change(dir); err != nil {
			t.Fatal(err)
		}
		relist(t, dir)
		if err := bundle.Verify(dir); err != nil {
			t.Fatalf("the list should be that of the files: %v", err)
		}
		_, err := Verify(dir, Keys{&key.PublicKey})
		if !errors.Is(err, ErrUntrusted) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// relist writes the list of digests anew, as who can write to the folder could.
func relist(t *testing.T, dir string) {
	t.Helper()
	var list strings.Builder
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		name, err2 := filepath.Rel(dir, path)
		if err != nil || err2 != nil || e.IsDir() || name == "SHA256SUMS" || name == "model.sig" {
			return errors.Join(err, err2)
		}
		sum, err := bundle.FileDigest(path)
		list.WriteString(sum + "  " + filepath.ToSlash(name) + "\n")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "SHA256SUMS"), []byte(list.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestSignaturesThatAreNone(t *testing.T) {
	dir, key := signed(t)
	genuine, err := bundle.Signature(dir)
	if err != nil {
		t.Fatal(err)
	}
	for want, forge := range map[string]func(s *sigstore, text *[]byte){
		"not a sigstore bundle":     func(_ *sigstore, text *[]byte) { *text = []byte("{") },
		"with 0 signatures":         func(s *sigstore, _ *[]byte) { s.Envelope.Signatures = nil },
		`of "application/x": want`:  func(s *sigstore, _ *[]byte) { s.Envelope.PayloadType = "application/x" },
		"it was altered after":      func(s *sigstore, _ *[]byte) { s.Envelope.Payload[100] ^= 1 },
		`made by the key "another"`: func(s *sigstore, _ *[]byte) { s.Envelope.Payload[100] ^= 1; s.Material.PublicKey.Hint = "another" },
	} {
		var s sigstore
		if err := json.Unmarshal(genuine, &s); err != nil {
			t.Fatal(err)
		}
		var text []byte
		forge(&s, &text)
		if text == nil {
			if text, err = json.Marshal(s); err != nil {
				t.Fatal(err)
			}
		}
		if err := bundle.WriteSignature(dir, text); err != nil {
			t.Fatal(err)
		}
		if _, err := Verify(dir, Keys{&key.PublicKey}); !errors.Is(err, ErrUntrusted) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// TestStatementsThatSayTooLittle are signed with the right key.
func TestStatementsThatSayTooLittle(t *testing.T) {
	dir, key := signed(t)
	contents, err := bundle.Contents(dir)
	if err != nil {
		t.Fatal(err)
	}
	for want, forge := range map[string]func(s *statement){
		"https://in-toto.io/Statement/v1 with":        func(s *statement) { s.PredicateType = "https://model_signing/Digests/v0.1" },
		`serialization method "shards"`:               func(s *statement) { s.Predicate.Serialization.Method = "shards" },
		"the subject digest does not match":           func(s *statement) { s.Predicate.Resources = s.Predicate.Resources[1:] },
		`want each file once`:                         func(s *statement) { s.Predicate.Resources[1] = s.Predicate.Resources[0]; s.rooted() },
		`"../elsewhere" was signed and is missing`:    func(s *statement) { s.name("../elsewhere") },
		`sha1: want each file once, with its sha256`:  func(s *statement) { s.Predicate.Resources[0].Algorithm = "sha1" },
		"README.md is not signed":                     func(s *statement) { s.without("README.md") },
		"SHA256SUMS does not match its signed digest": func(s *statement) { s.digest("SHA256SUMS", strings.Repeat("0", 64)) },
	} {
		s := describe("digits", contents)
		forge(&s)
		text, err := seal(s, key)
		if err != nil {
			t.Fatal(err)
		}
		if err := bundle.WriteSignature(dir, text); err != nil {
			t.Fatal(err)
		}
		if _, err := Verify(dir, Keys{&key.PublicKey}); !errors.Is(err, ErrUntrusted) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func (s *statement) rooted() { s.Subject[0].Digest["sha256"] = s.root() }

func (s *statement) name(file string) {
	s.Predicate.Resources = append(s.Predicate.Resources, resource{file, "sha256", strings.Repeat("0", 64)})
	s.rooted()
}

func (s *statement) without(file string) {
	var rest []resource
	for _, r := range s.Predicate.Resources {
		if r.Name != file {
			rest = append(rest, r)
		}
	}
	s.Predicate.Resources = rest
	s.rooted()
}

func (s *statement) digest(file, sum string) {
	for i, r := range s.Predicate.Resources {
		if r.Name == file {
			s.Predicate.Resources[i].Digest = sum
		}
	}
	s.rooted()
}

func TestASignatureThatLeadsElsewhere(t *testing.T) {
	dir, key := signed(t)
	path := filepath.Join(dir, "model.sig")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	outside := filepath.Join(t.TempDir(), "model.sig")
	if err := errors.Join(os.WriteFile(outside, text, 0o644), os.Remove(path), os.Symlink(outside, path)); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(dir, Keys{&key.PublicKey}); !errors.Is(err, bundle.ErrDamaged) || !strings.Contains(err.Error(), "model.sig is not a regular file") {
		t.Errorf("%v", err)
	}
}
