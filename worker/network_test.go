package worker

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestNetworkFromEnvironment(t *testing.T) {
	for _, c := range []struct {
		env  map[string]string
		want Network
		err  string
	}{
		{nil, Network{}, ""},
		{map[string]string{"GORUN_TRANSPORT": "tcp", "GORUN_DETERMINISTIC": "true", "GORUN_ENCRYPT": "1"}, Network{Transport: "tcp", Deterministic: true, Encrypt: true}, ""},
		{map[string]string{"GORUN_ALGORITHM": "parameter-server"}, Network{Algorithm: "parameter-server"}, ""},
		{map[string]string{"GORUN_ENCRYPT": "false"}, Network{}, ""},
		{map[string]string{"GORUN_ENCRYPT": "maybe"}, Network{}, `GORUN_ENCRYPT="maybe": want true or false`},
		{map[string]string{"GORUN_DETERMINISTIC": "maybe"}, Network{}, `GORUN_DETERMINISTIC="maybe": want true or false`},
	} {
		got, err := networkFromEnvironment(func(name string) (string, bool) { v, ok := c.env[name]; return v, ok })
		text := ""
		if err != nil {
			text = err.Error()
		}
		if got != c.want || text != c.err {
			t.Errorf("%v: %+v, %q; want %+v, %q", c.env, got, text, c.want, c.err)
		}
	}
	// A program can enable encryption if the environment does not, but cannot disable it.
	if n := (Network{Encrypt: true}).over(Network{}); !n.Encrypt {
		t.Error("the program's wish is lost")
	}
	if n := (Network{}).over(Network{Encrypt: true}); !n.Encrypt {
		t.Error("the environment's wish is lost")
	}
}

// The environment selects the algorithm for gradients. A program that selects a different one takes precedence,
// with a warning.
func TestNamedAlgorithm(t *testing.T) {
	const warning = "warning: algorithm parameter-server is not used, because the program sets Network.Algorithm to tree"
	for named, want := range map[string]string{"": "parameter-server", "tree": "tree"} {
		errs, c := RunCluster(t, 3, control.Checkpointing{}, func(r *Rank) error {
			r.P.algorithm = "parameter-server"
			st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01)}
			st.Network.Algorithm = named
			return r.Run(st, func(_ context.Context, s *Session) error {
				if got := s.parallel.groups.Data.Algorithm(1 << 20); got != want {
					t.Errorf("Network.Algorithm %q: gradients are summed by %s, want %s", named, got, want)
				}
				return nil
			})
		}, nil)
		if len(errs) > 0 {
			t.Fatal(errors.Join(errs...))
		}
		if slices.Contains(c.said, warning) != (named != "") {
			t.Errorf("Network.Algorithm %q: the job said %q", named, c.said)
		}
	}
}
