// Package signature (implementation detail) signs and verifies bundles with offline keys. A signature covers the names
// and digests of all of a bundle's files, and uses the format of the model signing tools:
//
//	model.sig                    a Sigstore bundle, in JSON
//	└ dsseEnvelope               ECDSA signature over the statement
//	  └ in-toto statement        subject: the model's name and a digest of all file digests
//	    └ predicate              https://model_signing/signature/v1.0: name and digest of each file
//
// Signing is deterministic (RFC 6979): the same key and bundle produce the same signature.
package signature

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// ErrUntrusted is returned if no trusted key has signed a bundle's current contents.
var ErrUntrusted = errors.New("not trusted")

// Sign verifies the bundle in dir and signs it, replacing any earlier signature.
func Sign(dir string, key *ecdsa.PrivateKey) error {
	contents, err := bundle.Contents(dir)
	if err != nil {
		return err
	}
	text, err := seal(describe(bundle.Name(dir), contents), key)
	if err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	return bundle.WriteSignature(dir, text)
}

// Verify checks the bundle in dir against its checksums, and checks that a trusted key has signed exactly its
// current files. It returns the files' digests by name. If trusted is empty, no signature is required.
func Verify(dir string, trusted Keys) (contents map[string]string, err error) {
	if contents, err = bundle.Contents(dir); err != nil {
		return nil, err
	}
	return contents, check(dir, trusted, contents, nil)
}

// VerifyEach is like [Verify] but tolerates damaged versions of the model. It returns their errors in the map
// damaged, keyed by version number.
func VerifyEach(dir string, trusted Keys) (contents map[string]string, damaged map[int]error, err error) {
	if contents, damaged, err = bundle.Sound(dir); err != nil {
		return nil, nil, err
	}
	return contents, damaged, check(dir, trusted, contents, damaged)
}

// check returns an error unless a trusted key has signed the bundle's current files, whose digests are in contents.
// It ignores the files of the model versions listed in damaged. If there are no trusted keys, it checks nothing.
func check(dir string, trusted Keys, contents map[string]string, damaged map[int]error) error {
	if len(trusted) == 0 {
		return nil
	}
	text, err := bundle.Signature(dir)
	if err != nil {
		return err
	}
	if text == nil {
		return fmt.Errorf("bundle %s is not signed: run gorun bundle sign --key KEY %s: %w", dir, dir, ErrUntrusted)
	}
	signed, err := open(text, trusted)
	if err == nil {
		broken := func(name, _ string) bool { return damaged[bundle.VersionOf(name)] != nil }
		maps.DeleteFunc(signed, broken)
		contents = maps.Clone(contents)
		maps.DeleteFunc(contents, broken)
		err = compare(signed, contents)
	}
	if err != nil {
		return fmt.Errorf("bundle %s: its signature: %w: %w", dir, err, ErrUntrusted)
	}
	return nil
}

// compare returns an error for the first file that differs from what was signed.
func compare(signed, contents map[string]string) error {
	files := maps.Clone(signed)
	maps.Copy(files, contents)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		switch was, is := signed[name], contents[name]; {
		case is == "":
			return fmt.Errorf("%q was signed and is missing", name)
		case was == "":
			return fmt.Errorf("%s is not signed", name)
		case was != is:
			return fmt.Errorf("%s does not match its signed digest", name)
		}
	}
	return nil
}
