package spot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// askAWS checks for a spot interruption notice, which arrives two minutes in advance, and for a rebalance
// recommendation.
func askAWS(ctx context.Context, s *server) (notice string, err error) {
	if s.token == "" {
		if s.token, err = s.do(ctx, http.MethodPut, "/latest/api/token", "X-aws-ec2-metadata-token-ttl-seconds", "21600"); err != nil {
			return "", fmt.Errorf("%w; a container needs the instance's hop limit to be 2", err)
		}
	}
	entry := func(path string) (text string, found bool, err error) {
		text, err = s.do(ctx, http.MethodGet, "/latest/meta-data/"+path, "X-aws-ec2-metadata-token", s.token)
		if errors.Is(err, errAbsent) {
			return "", false, nil
		} else if err != nil {
			s.token = "" // it may have expired
		}
		return text, err == nil, err
	}
	if _, found, err := entry("spot/instance-action"); found {
		return "interrupts this spot instance", nil
	} else if err != nil {
		return "", err
	}
	advice, found, err := entry("events/recommendations/rebalance")
	if !found || s.isStale(advice) {
		return "", err
	}
	return "expects to interrupt this spot instance", nil
}

// isStale reports whether a rebalance recommendation predates the job, and warns once if so. The recommendation
// remains for the life of the instance, which may be hours, and would otherwise stop every new job on it.
func (s *server) isStale(advice string) bool {
	var r struct{ NoticeTime time.Time }
	if json.Unmarshal([]byte(advice), &r) != nil || r.NoticeTime.IsZero() || !r.NoticeTime.Before(s.began.Truncate(time.Second)) {
		return false
	}
	if !r.NoticeTime.Equal(s.ignored) {
		s.ignored = r.NoticeTime
		s.warn("--spot: AWS recommended a rebalance at " + r.NoticeTime.Format(time.RFC3339) +
			", before this job started: running until an interruption notice arrives")
	}
	return true
}

// askGoogle checks for preemption, and for host maintenance that terminates the machine, as it does for machines
// with GPUs.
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

// azureEnablesWithin is the timeout for the first scheduled events request, which enables the service and may take
// two minutes.
const azureEnablesWithin = 150 * time.Second

// askAzure checks for scheduled events. It ignores events for other machines of the scale set, and Freeze events,
// which the machine survives.
func askAzure(ctx context.Context, s *server) (notice string, err error) {
	if s.name == "" {
		if s.name, err = s.do(ctx, http.MethodGet, "/metadata/instance/compute/name?api-version=2021-02-01&format=text", "Metadata", "true"); err != nil {
			return "", err
		}
	}
	if !s.enabled {
		s.client.Timeout = azureEnablesWithin
	}
	text, err := s.do(ctx, http.MethodGet, "/metadata/scheduledevents?api-version=2020-07-01", "Metadata", "true")
	if err != nil {
		return "", err
	}
	s.enabled, s.client.Timeout = true, requestTimeout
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
