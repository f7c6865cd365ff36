package kube

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestKServeUsesOnlyFieldsThatKnativeAllows(t *testing.T) {
	allowed := []string{
		"annotations", "minReplicas", "maxReplicas", // KServe's own fields
		"containers", "volumes", "imagePullSecrets", "enableServiceLinks", "serviceAccountName",
	}
	for _, user := range []int64{0, Nobody} {
		s := with(server(), func(s *Serving) {
			s.Kind, s.User, s.Account, s.PullSecrets, s.Volumes = KServe, user, "reader", []string{"registry"}, []string{"secret/a:/etc/a"}
		})
		objects, err := s.Objects()
		if err != nil {
			t.Fatal(err)
		}
		predictor := objects[0]["spec"].(Object)["predictor"].(Object)
		for field := range predictor {
			if !slices.Contains(allowed, field) {
				t.Errorf("user %d: Knative refuses %s", user, field)
			}
		}
		security, _ := predictor["containers"].([]Object)[0]["securityContext"].(Object)
		if security["runAsUser"] != user || security["fsGroup"] != nil || s.Notes() != nil {
			t.Errorf("user %d: the container has %v, with the notes %q", user, security, s.Notes())
		}
	}
}

func TestKServeNamesTheFeaturesItNeeds(t *testing.T) {
	s := with(server(), func(s *Serving) {
		s.Kind, s.Spot, s.Volumes, s.Grace = KServe, "gke", []string{"kept:/kept"}, time.Minute
	})
	notes := strings.Join(s.Notes(), "\n")
	for _, want := range []string{"podspec-nodeselector", "podspec-tolerations", "volume-claim", "volume-write", "--grace 1m0s"} {
		if !strings.Contains(notes, want) {
			t.Errorf("the notes lack %s: %s", want, notes)
		}
	}
}
