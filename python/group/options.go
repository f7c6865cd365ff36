package group

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/address"
)

// options holds the arguments with which a program opens a group.
type options struct {
	Key     string  `json:"key"`      // random, and the same on all ranks
	Towards string  `json:"towards"`  // HOST:PORT of rank 0's machine
	Seconds float64 `json:"seconds"`  // timeout for waiting on other ranks
	KeyOnly bool    `json:"key_only"` // some rank lacks the job's secret, so none uses it
}

// OpenFrom is like [Open], but takes JSON-encoded options and reads further settings from environment variables
// through lookup. If gorun started the ranks, its flags apply, and the job's secret is mixed into the group's key,
// so that knowing the key alone is not enough to join.
func OpenFrom(text []byte, lookup func(string) (string, bool)) (*Group, error) {
	var o options
	if err := json.Unmarshal(text, &o); err != nil {
		return nil, err
	}
	if o.Key == "" || o.Seconds <= 0 {
		return nil, errors.New("a group needs a key and a positive timeout")
	}
	c := Config{Patience: time.Duration(min(o.Seconds, 1e9) * float64(time.Second))}
	c.Transport, _ = lookup("GORUN_TRANSPORT")
	c.Algorithm, _ = lookup("GORUN_ALGORITHM")
	for name, on := range map[string]*bool{"GORUN_ENCRYPT": &c.Encrypt, "GORUN_DETERMINISTIC": &c.Usual} {
		if v, _ := lookup(name); v != "" {
			var err error
			if *on, err = strconv.ParseBool(v); err != nil {
				return nil, fmt.Errorf("%s=%q: want true or false", name, v)
			}
		}
	}
	secret, err := jobSecret(lookup)
	if o.KeyOnly {
		secret = nil
	}
	if c.Encrypt && secret == nil {
		return nil, errors.Join(errors.New("GORUN_ENCRYPT needs a secret that was never sent over the network: "+
			"start the program directly with gorun --encrypt"), err)
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(o.Key))
	copy(c.Secret[:], mac.Sum(nil))
	if c.Bind, _ = lookup("GORUN_BIND"); c.Bind == "" {
		ip, err := address.Towards(net.Dialer{}, o.Towards)
		if err != nil {
			return nil, fmt.Errorf("finding a route to rank 0: %w", err)
		}
		c.Bind = ip.String()
	}
	g, err := Open(c)
	if err == nil {
		g.peer.HasSecret = secret != nil
	}
	return g, err
}

// jobSecret returns the job's authentication secret, which gorun passes to its child on an inherited file
// descriptor. It returns nil if gorun did not start the program directly. A process in between passes on the
// environment variables, but not the secret.
func jobSecret(lookup func(string) (string, bool)) ([]byte, error) {
	text, launched := lookup("GORUN_SECRET_FD")
	if !launched {
		return nil, nil
	}
	fd, err := strconv.Atoi(text)
	if err != nil {
		return nil, fmt.Errorf("GORUN_SECRET_FD=%q is not a file descriptor", text)
	}
	pipe, _ := lookup(control.SecretPipeVariable)
	secret, err := control.InheritedSecret(fd, pipe)
	if err != nil {
		return nil, err
	}
	return secret[:], nil
}
