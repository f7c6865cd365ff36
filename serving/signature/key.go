package signature

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// Keys is a set of trusted public keys. A signature from any one of them is accepted.
type Keys []*ecdsa.PublicKey

// WriteKeys generates a P-256 key pair. It writes the private key to path.key, readable only by its owner, and the
// public key to path.pub. Neither file may already exist.
func WriteKeys(path string) (err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	public, err := publicPEM(&key.PublicKey)
	if err != nil {
		return err
	}
	if err := create(path+".key", 0o600, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})); err != nil {
		return err
	}
	if err := create(path+".pub", 0o644, public); err != nil {
		return errors.Join(err, os.Remove(path+".key"))
	}
	return nil
}

// create writes a file that must not exist.
func create(path string, mode os.FileMode, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s exists: choose another name", path)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// ReadPrivate reads an unencrypted EC private key in PEM format, as written by gorun bundle keygen or openssl.
func ReadPrivate(path string) (*ecdsa.PrivateKey, error) {
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var key any
	for block, rest := pem.Decode(bom.Decode(file)); block != nil; block, rest = pem.Decode(rest) {
		switch block.Type {
		case "PRIVATE KEY":
			key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(block.Bytes)
		default:
			continue // such as EC PARAMETERS
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if ec, ok := key.(*ecdsa.PrivateKey); ok {
			if _, err := hashOf(&ec.PublicKey); err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			return ec, nil
		}
	}
	return nil, fmt.Errorf("%s holds no private EC key in PEM: create one with gorun bundle keygen NAME", path)
}

// ReadPublic reads the public keys in a PEM file. The file may hold several keys, for key rotation.
func ReadPublic(path string) (Keys, error) {
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var keys Keys
	for block, rest := pem.Decode(bom.Decode(file)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "PUBLIC KEY" {
			continue
		}
		key, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		ec, ok := key.(*ecdsa.PublicKey)
		if !ok {
			return nil, fmt.Errorf("%s holds a key of type %T: want an EC key", path, key)
		}
		if _, err := hashOf(ec); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		keys = append(keys, ec)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s holds no public key in PEM: use the .pub file from gorun bundle keygen", path)
	}
	return keys, nil
}

// Hint returns a key's identifier, which is the SHA-256 of its PEM encoding.
func Hint(key *ecdsa.PublicKey) (string, error) {
	text, err := publicPEM(key)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:]), nil
}

func publicPEM(key *ecdsa.PublicKey) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), nil
}

// hashOf returns the hash function for a key's curve.
func hashOf(key *ecdsa.PublicKey) (crypto.Hash, error) {
	switch key.Curve {
	case elliptic.P256():
		return crypto.SHA256, nil
	case elliptic.P384():
		return crypto.SHA384, nil
	case elliptic.P521():
		return crypto.SHA512, nil
	}
	return 0, fmt.Errorf("an EC key on %s: want P-256, P-384 or P-521", key.Params().Name)
}
