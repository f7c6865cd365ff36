package views

import (
	"slices"
	"strings"
	"testing"
)

// Coordinator replicas receive the variables of enabled views only, because the others may hold secrets.
func TestCheckCopiesTheVariablesOfEnabledViews(t *testing.T) {
	mlflow := []string{"MLFLOW_TRACKING_URI=http://127.0.0.1:5000", "MLFLOW_TRACKING_TOKEN=secret"}
	for disabled, want := range map[bool][]string{false: mlflow, true: nil} {
		c := Config{Settings: &Settings{NoMLflow: disabled}, UserEnviron: append(mlflow, "OTEL_SERVICE_NAME=x", "HOME=/home")}
		if err := c.Check(); err != nil || !slices.Equal(c.Environ, want) {
			t.Errorf("NoMLflow = %v: copied %q (%v), want %q", disabled, c.Environ, err, want)
		}
	}
}

func TestCheckRejectsInvalidSettings(t *testing.T) {
	for want, s := range map[string]Settings{
		"--token-file is for the live page":     {TokenFile: "token"},
		"a detached job needs a fixed port":     {Listen: "127.0.0.1:0"},
		"--tensorboard of a detached job":       {TensorBoard: "relative"},
		"--notify: is given more than 16 times": {Notify: make([]string, 17)},
	} {
		c := Config{Settings: &s, Detach: true}
		if err := c.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", s, err, want)
		}
	}
}

func TestSources(t *testing.T) {
	c := Config{Settings: &Settings{Notify: []string{"a", "b"}}, State: "state", HostEnviron: []string{"MLFLOW_TRACKING_URI=x"}}
	var got []string
	for _, s := range c.Sources(Job{}) {
		got = append(got, s.Name)
	}
	if want := []string{"gorun runs", "--notify (1 of 2)", "--notify (2 of 2)", "MLFLOW_TRACKING_URI"}; !slices.Equal(got, want) {
		t.Errorf("the views are %q, want %q", got, want)
	}
}
