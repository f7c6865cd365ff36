package launcher

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/platform"
)

func TestFlagsWinOverPlaces(t *testing.T) {
	p := platform.Places{Platform: "P", Checkpoint: "/ck", TensorBoard: "/tb", Grace: 30 * time.Second}
	var o Options
	o.Adopt(p, func(string) bool { return false })
	if c := o.Checkpoint; c.Dir != "/ck" || !c.Resume || o.Views.TensorBoard != "/tb" || o.Grace != 25*time.Second {
		t.Errorf("without flags: %+v", o)
	}
	o = Options{}
	o.Adopt(p, func(flag string) bool { return flag != "checkpoint" })
	if c := o.Checkpoint; c.Dir != "/ck" || c.Resume || o.Views.TensorBoard != "" || o.Grace != 0 {
		t.Errorf("with all flags but --checkpoint: %+v", o)
	}
}

func TestSettingsStandWhereProgramsReadFlags(t *testing.T) {
	for command, want := range map[string]string{
		"./train -rate 3 rows.csv":       "--kind=a b|-rate|3|rows.csv",
		"python3 -u train.py --kind=c":   "-u|train.py|--kind=c|--rate=1",
		"python3 -m train -- --rate=own": "-m|train|--kind=a b|--rate=1|--|--rate=own",
	} {
		typed := strings.Fields(command)
		o := Options{Program: typed[0], Args: typed[1:]}
		o.adoptSettings(map[string]string{"rate": "1", "kind": "a b"})
		if !slices.Equal(o.Args, strings.Split(want, "|")) {
			t.Errorf("%s: %q, want %s", command, o.Args, want)
		}
	}
}
