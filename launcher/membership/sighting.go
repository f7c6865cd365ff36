// Package membership is hosts that see each other come, die and leave, by gossip.
package membership

import (
	"errors"
	"io"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Sighting is what this host's gossip says of another host. It is one observer's word: it
// suggests, others decide.
type Sighting struct {
	Host, Addr string
	State      rendezvous.State // Registered, Dead or Leaving; with Config.Pauses also Suspect
	Since      time.Time
	Meta       []byte // what it tells of itself, while it is Registered
}

// Config is how a host takes part.
type Config struct {
	Group string    // whose members these are; gossip of another group is dropped
	Host  string    // this host's name, unique in the group
	Bind  string    // address, without a port
	Port  int       // 0 for any that is free
	Key   []byte    // encrypts the gossip (32 bytes: AES-256)
	Meta  []byte    // what this host tells of itself, see SetMeta
	Log   io.Writer // what the library has to say; nil for nothing
	// Patience is for how many probes, of 200 ms each and more with over 10 hosts, a host
	// may be silent until it is dead. 0 is 3: a crash is known to all in 1.1 to 1.8 s, and
	// one that is stopped for a second is as good as dead.
	Patience int
	// Decides has this host look at each of the others ten times a second, so that it misses one that is
	// off or cut off within 0.7 s. It is for the few that decide what follows.
	Decides bool
	// Pauses reports a host as Suspect instead of Dead for as long as its kernel still accepts connections
	// to its process. Registered follows when it answers again, and Dead when the kernel stops answering.
	Pauses bool
}

var (
	// ErrNameTaken means that two hosts go by one name.
	ErrNameTaken = errors.New("host name is taken")
	// ErrStranger means that nobody there accepted this host's key.
	ErrStranger = errors.New("no agent there, or one that holds another key")
	// ErrMeta means that a host can't tell this of itself.
	ErrMeta = errors.New("not to be told by gossip")
)
