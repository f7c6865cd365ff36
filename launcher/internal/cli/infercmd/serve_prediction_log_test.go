package infercmd

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestPredictionLogFlagErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"--keep 0.1":                       "require --keep-rows DIR",
		"--keep-rows kept --keep 10":       "want a share above 0 and up to 1",
		"--keep-rows kept --keep NaN":      "want a share above 0 and up to 1",
		"--keep-rows kept --keep-for 0s":   "--keep-for must be positive",
		"--keep-rows kept --keep-bytes 10": "--keep-bytes at least 1048576",
		"--keep-rows s3://bucket/kept":     "must be a local directory",
	} {
		var k predictionLogFlags
		f := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		k.flags(f)
		err := f.Parse(strings.Fields(line))
		if err == nil {
			_, err = k.start(nil, nil, nil)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}
