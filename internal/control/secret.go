package control

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/gorun-ml/gorun/internal/net/pinned"
)

// brokerKey returns the key with which all members of a job authenticate to the broker. It is an NKey, so no
// credential is ever sent over the network.
func brokerKey(secret [SecretBytes]byte) nkeys.KeyPair {
	pair, err := nkeys.FromRawSeed(nkeys.PrefixByteUser, derive(secret, "gorun broker key"))
	if err != nil {
		panic("control: NKey of 32 bytes: " + err.Error())
	}
	return pair
}

// BrokerUser returns the public key of the job's broker credentials. The broker needs only this key to authenticate
// clients.
func BrokerUser(secret [SecretBytes]byte) string {
	user, err := brokerKey(secret).PublicKey()
	if err != nil {
		panic("control: public half of an NKey: " + err.Error())
	}
	return user
}

// BrokerSeed returns the private key of the job's broker credentials, for use with Login in another process of the
// same user.
func BrokerSeed(secret [SecretBytes]byte) string {
	seed, err := brokerKey(secret).Seed()
	if err != nil {
		panic("control: private half of an NKey: " + err.Error())
	}
	return string(seed)
}

// Login returns an option that connects to a broker over TLS, with a key that both sides derive from seed. The
// client then authenticates by signing the broker's nonce.
func Login(seed string) nats.Option {
	return func(o *nats.Options) error {
		pair, err := nkeys.FromSeed([]byte(seed))
		if err != nil {
			return fmt.Errorf("control: seed of the broker's key: %w", err)
		}
		user, err := pair.PublicKey()
		if err != nil {
			return fmt.Errorf("control: seed of the broker's key: %w", err)
		}
		ends, err := brokerEnds(seed)
		if err != nil {
			return err
		}
		// Do the TLS handshake first, so that the broker's greeting is not sent in plaintext.
		return errors.Join(nats.Secure(ends.Client)(o), nats.TLSHandshakeFirst()(o), nats.Nkey(user, pair.Sign)(o))
	}
}

// BrokerTLS returns the broker's TLS configuration.
func BrokerTLS(secret [SecretBytes]byte) *tls.Config {
	ends, err := brokerEnds(BrokerSeed(secret))
	if err != nil {
		panic("control: seed of an NKey: " + err.Error())
	}
	return ends.Server
}

// brokerEnds derives the TLS configurations from seed, so that the seed is all that a client needs.
func brokerEnds(seed string) (pinned.Ends, error) {
	_, raw, err := nkeys.DecodeSeed([]byte(seed))
	if err != nil {
		return pinned.Ends{}, fmt.Errorf("control: seed of the broker's key: %w", err)
	}
	return pinned.New(derive([SecretBytes]byte(raw), "gorun broker TLS"), tlsProtocol), nil
}

// tlsProtocol is the protocol name that clients and brokers negotiate in TLS.
const tlsProtocol = "gorun-control-1"

// GossipKey returns the AES-256 key with which a job's agents encrypt their gossip.
func GossipKey(secret [SecretBytes]byte) []byte {
	return derive(secret, "gorun gossip key")
}

// BrokersKey returns the key with which a job's brokers authenticate each other.
func BrokersKey(secret [SecretBytes]byte) []byte {
	return derive(secret, "gorun brokers key")
}

// ReplicaKey returns the key with which a job's coordinator replicas authenticate each other.
func ReplicaKey(secret [SecretBytes]byte) []byte {
	return derive(secret, "gorun replica key")
}

// derive derives a key for one purpose with HKDF (RFC 5869). The secret is uniformly random, so no salt is needed,
// and no derived key reveals anything about another.
func derive(secret [SecretBytes]byte, purpose string) []byte {
	key, err := hkdf.Key(sha256.New, secret[:], nil, purpose, 32)
	if err != nil {
		panic("control: HKDF of 32 bytes: " + err.Error())
	}
	return key
}
