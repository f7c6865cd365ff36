package spot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// askAWS asks for an interruption, which comes two minutes before, and for the advice to rebalance, which may come earlier.
func askAWS(ctx context.Context, s *server) (notice string, err error) {
	if s.token == "" {
		if s.token, err = s.do(ctx, http.MethodPut, "/latest/api/token", "X-aws-ec2-metadata-token-ttl-seconds", "21600"); err != nil {
			return "", fmt.Errorf("%w; a container needs the instance's hop limit to be 2", err)
		}
	}
	for _, e := range []struct{ path, means string }{
		{"spot/instance-action", "interrupts this spot instance"},
		{"events/recommendations/rebalance", "expects to interrupt this spot instance"},
	} {
		switch _, err := s.do(ctx, http.MethodGet, "/latest/meta-data/"+e.path, "X-aws-ec2-metadata-token", s.token); {
		case err == nil:
			return e.means, nil
		case !errors.Is(err, errAbsent):
			s.token = "" // it may have expired
			return "", err
		}
	}
	return "", nil
}

// askGoogle asks for a preemption, and for maintenance that the machine doesn't live through, as those with GPUs don't.
func askGoogle(ctx context.Context, s *server) (notice string, err error) {
	for _, e := range []struct{ path, value, means string }{
		{"preempted", "TRUE", "preempts this machine"},
		{"maintenance-event", "TERMINATE_ON_HOST_MAINTENANCE", "stops this machine for maintenance"},
	} {
		text, failed := s.do(ctx, http.MethodGet, "/computeMetadata/v1/instance/"+e.path, "Metadata-Flavor", "Google")
		if text == e.value {
			return e.means, nil
		} else if failed != nil {
			err = failed
		}
	}
	return "", err
}

// askAzure asks for scheduled events. They are those of a whole scale set, and a machine lives through a Freeze.
func askAzure(ctx context.Context, s *server) (notice string, err error) {
	if s.name == "" {
		if s.name, err = s.do(ctx, http.MethodGet, "/metadata/instance/compute/name?api-version=2021-02-01&format=text", "Metadata", "true"); err != nil {
			return "", err
		}
	}
	text, err := s.do(ctx, http.MethodGet, "/metadata/scheduledevents?api-version=2020-07-01", "Metadata", "true")
	if err != nil {
		return "", err
	}
	var scheduled struct {
		Events []struct {
			EventType string
			Resources []string
		}
	}
	if err := json.Unmarshal([]byte(text), &scheduled); err != nil {
		return "", fmt.Errorf("scheduled events: %w", err)
	}
	for _, e := range scheduled.Events {
		here := slices.ContainsFunc(e.Resources, func(name string) bool { return strings.EqualFold(strings.TrimPrefix(name, "_"), s.name) })
		if here && slices.Contains([]string{"Preempt", "Terminate", "Reboot", "Redeploy"}, e.EventType) {
			return "has scheduled the event " + e.EventType + " for this machine", nil
		}
	}
	return "", nil
}
