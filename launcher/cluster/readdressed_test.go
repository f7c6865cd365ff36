package cluster

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDaemonExitsOnlyIfItsAddressIsReplaced(t *testing.T) {
	for history, exits := range map[string]bool{ // the addresses at each check; the last ones stay
		"10.0.0.2, , 10.0.0.22":             true,
		"10.0.0.2 172.17.0.1, 172.17.0.1":   false,
		"10.0.0.2, 169.254.0.1 2001:db8::1": false,
		"10.0.0.2, 10.0.0.2 10.0.0.22":      false,
		"10.0.0.2, 10.0.0.22, 10.0.0.2":     false,
		"10.0.0.1":                          false,
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			lists := strings.Split(history, ",")
			err := watchAddress(ctx, netip.MustParseAddr("10.0.0.2"), func() (all []netip.Addr) {
				for a := range strings.FieldsSeq(lists[0]) {
					all = append(all, netip.MustParseAddr(a))
				}
				lists = lists[min(1, len(lists)-1):]
				return all
			})
			if (err != nil) != exits {
				t.Errorf("%s: error %v, want one: %v", history, err, exits)
			}
		})
	}
}
