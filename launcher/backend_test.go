package launcher

import (
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/launcher/job"
)

func TestScriptVariables(t *testing.T) {
	for _, c := range []struct {
		o     Options
		spare bool
		want  string
	}{
		{Options{}, false, "GORUN_BACKEND= GORUN_GANG= GORUN_STANDBY= "},
		{Options{Spares: 1}, true, "GORUN_BACKEND=auto GORUN_GANG= GORUN_STANDBY=spare "},
		{Options{Metrics: "m", Backend: "script"}, false, "GORUN_BACKEND= "},
		{Options{Metrics: "m", Gang: true}, false, "GORUN_BACKEND= GORUN_GANG=true "},
		{Options{Metrics: "m", MinNP: 2}, false, "GORUN_BACKEND= "},
		{Options{Backend: "gorun", Gang: true}, false, "GORUN_BACKEND=gorun GORUN_GANG=true "},
	} {
		c.o.MasterPort = 29500
		l := &launch{Options: c.o, host: "h", sites: &sites{}}
		for _, host := range []string{"h", "remote"} {
			o, err := l.order(job.Start{Place: job.Place{Host: host, First: "h"}, Spare: c.spare})
			if got := strings.Join(o.Env, " ") + " "; err != nil || !strings.Contains(got, c.want) {
				t.Errorf("on %s: no %q in %q (error %v)", host, c.want, got, err)
			}
		}
	}
}

func TestBackendIsRefusedForGo(t *testing.T) {
	l := &launch{Options: Options{Backend: "gorun", Program: "train.go"}}
	l.bin.Source = true
	if err := l.checkBackend(); err == nil || !strings.Contains(err.Error(), "train.go is a Go program") {
		t.Errorf("got %v", err)
	}
}
