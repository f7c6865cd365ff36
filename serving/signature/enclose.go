package signature

import (
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
)

// Enclose puts an in-toto statement into a DSSE envelope. Without a key the envelope has no signature.
func Enclose(statement []byte, key *ecdsa.PrivateKey) ([]byte, error) {
	out := envelope{statement, payloadType, []signature{}}
	if key != nil {
		hash, err := hashOf(&key.PublicKey)
		if err != nil {
			return nil, err
		}
		var s signature
		if s.Sig, err = key.Sign(nil, digest(hash, statement), hash); err != nil {
			return nil, err
		}
		if s.KeyID, err = Hint(&key.PublicKey); err != nil {
			return nil, err
		}
		out.Signatures = append(out.Signatures, s)
	}
	return json.Marshal(out)
}

// Enclosed is what a DSSE envelope holds.
type Enclosed struct {
	Statement []byte
	Signed    bool   // it has a signature, of whomever
	Trusted   bool   // one of the given keys has signed the statement as it is
	Key       string // that key's hint, or else the hint that the envelope claims
}

// Disclose reads an envelope that Enclose has made, and checks its signature against the keys.
func Disclose(text []byte, trusted Keys) (Enclosed, error) {
	var in envelope
	if err := json.Unmarshal(text, &in); err != nil {
		return Enclosed{}, fmt.Errorf("no DSSE envelope: %w", err)
	}
	if in.PayloadType != payloadType || len(in.Signatures) > 1 {
		return Enclosed{}, errors.New("no DSSE envelope of an in-toto statement with one signature at most")
	}
	e := Enclosed{Statement: in.Payload, Signed: len(in.Signatures) == 1}
	if !e.Signed {
		return e, nil
	}
	e.Key = in.Signatures[0].KeyID
	for _, key := range trusted {
		hash, err := hashOf(key)
		if err != nil {
			return Enclosed{}, err
		}
		if e.Trusted = ecdsa.VerifyASN1(key, digest(hash, in.Payload), in.Signatures[0].Sig); e.Trusted {
			e.Key, err = Hint(key)
			return e, err
		}
	}
	return e, nil
}
