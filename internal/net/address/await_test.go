package address

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A name server may refuse a name that it doesn't have yet, or not answer at all.
func TestANameThatResolvesLateCostsUnderASecond(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			resolves := time.Now().Add(47 * time.Second)
			c, err := await(t.Context(), func(ctx context.Context) (net.Conn, error) {
				if time.Now().Before(resolves) {
					if silent {
						<-ctx.Done()
					}
					return nil, errors.New("no such host")
				}
				c, _ := net.Pipe()
				return c, nil
			})
			if late := time.Since(resolves); err != nil || c == nil || late > time.Second/2 {
				t.Errorf("silent %t: %v, %v after the name resolved", silent, err, late)
			}
		})
	}
}

func TestAWaitInVainSaysWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		why := errors.New("no such host")
		if _, err := await(ctx, func(context.Context) (net.Conn, error) { return nil, why }); err != why {
			t.Errorf("%v, want %v", err, why)
		}
	})
}

func TestListedIn(t *testing.T) {
	const text = "127.0.0.1 localhost\n# 10.0.0.9 algo-1\n10.0.0.1\tx ALGO-1 # algo-2\n10.0.0.3 two\nfd00::3 two\nodd word\n"
	for name, want := range map[string]string{"algo-1": "10.0.0.1", "algo-2": "algo-2", "localhost": "localhost", "two": "two", "word": "word"} {
		if got := listedIn(text, name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}
