package launcher

import (
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// A keeper that was cut off says nothing of the job until it has begun to catch up.
func TestRoleOfAKeeperThatReturns(t *testing.T) {
	const long = time.Hour
	for _, c := range []struct {
		when string
		footing
		want control.Role
	}{
		{"it follows", footing{knows: true, unled: time.Second, rejoined: long}, control.Follows},
		{"it has just lost its leader", footing{knows: true, alone: true, unled: time.Second, rejoined: long}, control.Leaderless},
		{"it meets the others again", footing{knows: true, alone: true, unled: time.Minute, rejoined: long}, control.Absent},
		{"the first heartbeat has come", footing{knows: true, unled: time.Minute, rejoined: long}, control.Absent},
		{"it has noted that, and no entry has come", footing{knows: true, unled: time.Second, rejoined: 3 * time.Second}, control.Absent},
		{"it has missed no entry", footing{knows: true, unled: time.Second, rejoined: catchUpWithin}, control.Follows},
		{"it is elected", footing{leads: true, knows: true, unled: time.Minute}, control.Leads},
	} {
		if got := c.role(func() bool { return true }); got != c.want {
			t.Errorf("%s: role %d, want %d", c.when, got, c.want)
		}
	}
}
