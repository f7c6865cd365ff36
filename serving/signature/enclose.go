package signature

import (
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
)

// Enclose wraps an in-toto statement in a DSSE envelope. If key is nil, the envelope is unsigned.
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

// Enclosed holds the contents of a DSSE envelope.
type Enclosed struct {
	Statement []byte
	Signed    bool   // the envelope has a signature, by any key
	Trusted   bool   // the signature is valid for one of the trusted keys
	Key       string // that key's hint, or else the hint that the envelope claims
}

// Disclose decodes an envelope from Enclose and checks its signature against the trusted keys.
func Disclose(text []byte, trusted Keys) (Enclosed, error) {
	var in envelope
	if err := json.Unmarshal(text, &in); err != nil {
		return Enclosed{}, fmt.Errorf("not a DSSE envelope: %w", err)
	}
	if in.PayloadType != payloadType || len(in.Signatures) > 1 {
		return Enclosed{}, errors.New("not a DSSE envelope with an in-toto statement and at most one signature")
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
