package signature

import (
	"crypto"
	"crypto/ecdsa"
	_ "crypto/sha256"
	_ "crypto/sha512"
	"encoding/json"
	"fmt"
)

// The media types of the signature file and its payload.
const (
	bundleType  = "application/vnd.dev.sigstore.bundle.v0.3+json"
	payloadType = "application/vnd.in-toto+json"
)

// sigstore is a Sigstore bundle for an offline key, without a certificate or transparency log entry.
type sigstore struct {
	MediaType string   `json:"mediaType"`
	Material  material `json:"verificationMaterial"`
	Envelope  envelope `json:"dsseEnvelope"`
}

type material struct {
	PublicKey struct {
		Hint string `json:"hint"`
	} `json:"publicKey"`
	Log []struct{} `json:"tlogEntries"`
}

// envelope is a DSSE envelope. Byte slices are base64 in JSON.
type envelope struct {
	Payload     []byte      `json:"payload"`
	PayloadType string      `json:"payloadType"`
	Signatures  []signature `json:"signatures"`
}

type signature struct {
	Sig   []byte `json:"sig"`
	KeyID string `json:"keyid"`
}

// seal signs the in-toto statement s with key and returns the contents of the signature file, a Sigstore bundle.
func seal(s statement, key *ecdsa.PrivateKey) ([]byte, error) {
	payload, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	hash, err := hashOf(&key.PublicKey)
	if err != nil {
		return nil, err
	}
	sig, err := key.Sign(nil, digest(hash, payload), hash) // deterministic, per RFC 6979
	if err != nil {
		return nil, err
	}
	out := sigstore{MediaType: bundleType, Envelope: envelope{payload, payloadType, []signature{{Sig: sig}}}}
	if out.Material.PublicKey.Hint, err = Hint(&key.PublicKey); err != nil {
		return nil, err
	}
	out.Material.Log = []struct{}{}
	text, err := json.MarshalIndent(out, "", "  ")
	return append(text, '\n'), err
}

// open verifies the contents of a signature file against the trusted keys, and returns the signed digests by file
// name.
func open(text []byte, trusted Keys) (map[string]string, error) {
	var in sigstore
	if err := json.Unmarshal(text, &in); err != nil {
		return nil, fmt.Errorf("not a sigstore bundle: %w", err)
	}
	if in.MediaType != bundleType || in.Envelope.PayloadType != payloadType || len(in.Envelope.Signatures) != 1 {
		return nil, fmt.Errorf("a sigstore bundle of %q with %d signatures of %q: want %s with one of %s",
			in.MediaType, len(in.Envelope.Signatures), in.Envelope.PayloadType, bundleType, payloadType)
	}
	for _, key := range trusted {
		hash, err := hashOf(key)
		if err != nil {
			return nil, err
		}
		if ecdsa.VerifyASN1(key, digest(hash, in.Envelope.Payload), in.Envelope.Signatures[0].Sig) {
			return parse(in.Envelope.Payload)
		}
	}
	hint := in.Material.PublicKey.Hint
	for _, key := range trusted {
		if own, err := Hint(key); err == nil && own == hint {
			return nil, fmt.Errorf("it was altered after the key %.16s signed it", hint)
		}
	}
	return nil, fmt.Errorf("made by the key %.16q, not by one of the given keys", hint)
}

// digest returns the hash to sign, which covers the DSSE pre-authentication encoding of the payload.
func digest(hash crypto.Hash, payload []byte) []byte {
	h := hash.New()
	fmt.Fprintf(h, "DSSEv1 %d %s %d ", len(payloadType), payloadType, len(payload))
	h.Write(payload)
	return h.Sum(nil)
}
