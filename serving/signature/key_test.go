package signature

import (
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKeysAreWrittenAndRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "release")
	if err := WriteKeys(path); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path + ".key"); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v: want mode 0600", info, err)
	}
	private, err := ReadPrivate(path + ".key")
	if err != nil {
		t.Fatal(err)
	}
	public, err := ReadPublic(path + ".pub")
	if err != nil || len(public) != 1 || !public[0].Equal(&private.PublicKey) {
		t.Errorf("%v, %v: want the private key's", public, err)
	}
	if err := WriteKeys(path); err == nil || !strings.Contains(err.Error(), "release.key exists: choose another name") {
		t.Errorf("over a key: %v", err)
	}
	if err := os.Remove(path + ".key"); err != nil {
		t.Fatal(err)
	}
	if err := WriteKeys(path); err == nil || !strings.Contains(err.Error(), "release.pub exists") {
		t.Errorf("over a public key: %v", err)
	}
	if _, err := os.Stat(path + ".key"); err == nil {
		t.Error("a private key was left without its public one")
	}
}

// encode is blocks of PEM, as openssl writes several to a file.
func encode(blocks ...pem.Block) (text string) {
	for _, b := range blocks {
		text += string(pem.EncodeToMemory(&b))
	}
	return text
}

func TestWhichKeysAreTaken(t *testing.T) {
	read := func(private bool, text string) error {
		path := filepath.Join(t.TempDir(), "a.pem")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if private {
			_, err := ReadPrivate(path)
			return err
		}
		_, err := ReadPublic(path)
		return err
	}
	key := fresh(t, elliptic.P521())
	old, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	ofOpenSSL := encode(pem.Block{Type: "EC PARAMETERS", Bytes: []byte{5, 0}}, pem.Block{Type: "EC PRIVATE KEY", Bytes: old})
	edwards, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(edwards)
	if err != nil {
		t.Fatal(err)
	}
	ofEd25519 := encode(pem.Block{Type: "PUBLIC KEY", Bytes: public})
	if err := read(true, ofOpenSSL); err != nil {
		t.Errorf("openssl's: %v", err)
	}
	if err := read(false, ofOpenSSL); err == nil || !strings.Contains(err.Error(), "a.pem holds no public key in PEM") {
		t.Errorf("a private key as a public one: %v", err)
	}
	if err := read(false, ofEd25519); err == nil || !strings.Contains(err.Error(), "ed25519.PublicKey: want an EC key") {
		t.Errorf("a key on another curve: %v", err)
	}
	if err := read(true, "nothing"); err == nil || !strings.Contains(err.Error(), "a.pem holds no private EC key in PEM: create one with gorun bundle keygen NAME") {
		t.Errorf("no key: %v", err)
	}
}
