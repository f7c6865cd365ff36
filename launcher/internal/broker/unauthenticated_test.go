package broker_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/pinned"
	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/testutil/stranger"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/launcher/internal/broker"
	"github.com/gorun-ml/gorun/launcher/internal/broker/brokertest"
)

// Unauthenticated clients of the broker disturb neither connected nor new ranks, even if they exceed the connection
// limit.
func TestStrangersAtTheBroker(t *testing.T) {
	testsize.Long(t)
	for name, most := range map[string]int{"with room for all": 0, "with room for 200": 200} {
		t.Run(name, func(t *testing.T) {
			secret := [control.SecretBytes]byte{1, 2, 3}
			b := broker.StartLimited(t, secret, most)
			brokertest.Hub(t, b, rendezvous.NewMemory())
			there, err := control.Dial(t.Context(), control.Env{Job: "j1", Broker: b.Addr(), Member: "0.1"}, secret)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = there.Close() })
			member := func(addr string) error {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if err := there.Say(ctx, "I am here"); err != nil {
					return fmt.Errorf("who was there before: %w", err)
				}
				c, err := control.Dial(ctx, control.Env{Job: "j1", Broker: addr, Member: "1.1"}, secret)
				if err != nil {
					return err
				}
				if err := c.Say(ctx, "so am I"); err != nil {
					return err
				}
				return c.Close()
			}
			hello := []byte{22, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3} // the start of a TLS ClientHello
			stranger.Attack(t, stranger.Port{
				Addr: b.Addr(), Member: member, Patience: broker.AuthTimeout, Memory: 64 << 20,
				Openings: [][]byte{hello, []byte("CONNECT {"), []byte("PUB job 1000\r\n")},
				Claims:   [][]byte{{22, 3, 1, 0x3f, 0xff, 1, 0xff, 0xff, 0xff}, []byte("PUB job 2000000000\r\n"), []byte("CONNECT ")},
			})
		})
	}
}

// A job's brokers connect to each other on a separate port, which must also withstand unauthenticated clients.
func TestStrangersAtTheBrokersOwnPort(t *testing.T) {
	testsize.Long(t)
	secret := [control.SecretBytes]byte{1, 2, 3}
	free, err := ports.Free("127.0.0.1", 1)
	if err != nil {
		t.Fatal(err)
	}
	b, err := broker.Start(t.Context(), broker.Config{Bind: "127.0.0.1", Secret: secret, Cluster: broker.Cluster{Self: "a", Port: free[0]}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	ends := pinned.New(control.BrokersKey(secret), broker.ClusterProtocol)
	member := func(addr string) error { // connects, reads the greeting and disconnects
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c, err := ends.Dial(ctx, addr)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }() // the exchange is complete
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		line, err := bufio.NewReader(c).ReadString('\n')
		if err == nil && !strings.HasPrefix(line, "INFO ") {
			err = fmt.Errorf("it was greeted %.80q", line)
		}
		return err
	}
	hello := []byte{22, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}
	stranger.Attack(t, stranger.Port{
		Addr: net.JoinHostPort("127.0.0.1", strconv.Itoa(free[0])), Member: member, Patience: broker.AuthTimeout, Memory: 64 << 20,
		Openings: [][]byte{hello, []byte("CONNECT {")},
		Claims:   [][]byte{{22, 3, 1, 0x3f, 0xff, 1, 0xff, 0xff, 0xff}, []byte("RMSG job 2000000000\r\n")},
	})
}
