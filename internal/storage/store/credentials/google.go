package credentials

import (
	"cmp"
	"context"
	"errors"
	"strings"
)

// Google finds Application Default Credentials: a credentials file, the gcloud login or the metadata server. As in
// Google's own clients, no credentials are sent to an emulator.
func Google(h Host) (*Source, error) {
	if h.Variable("STORAGE_EMULATOR_HOST") != "" {
		return fixed("an anonymous user (STORAGE_EMULATOR_HOST is set)", Secret{}), nil
	}
	if s, err := h.Anonymous("GS_NO_SIGN_REQUEST"); s != nil || err != nil {
		return s, err
	}
	if token := h.Variable("CLOUDSDK_AUTH_ACCESS_TOKEN"); token != "" {
		return fixed("the token in CLOUDSDK_AUTH_ACCESS_TOKEN", Secret{Token: token}), nil
	}
	if path := cmp.Or(h.Variable("GOOGLE_APPLICATION_CREDENTIALS"), h.atHome(".config/gcloud/application_default_credentials.json")); path != "" {
		return googleFile(h, path)
	}
	// The library's own source for the metadata server would probe for it on any machine.
	var at string
	if host := h.Variable("GCE_METADATA_HOST"); host != "" {
		at = "http://" + host
	} else if h.firmwareContains("product_name", "google compute engine") || h.Variable("CLOUD_ML_JOB_ID", "CLOUD_RUN_JOB", "K_SERVICE") != "" &&
		h.Variable("KUBERNETES_SERVICE_HOST") == "" {
		at = linkLocal // Knative sets K_SERVICE on any Kubernetes cluster; GKE is recognized by its firmware
	}
	if at == "" || strings.EqualFold(h.Variable("NO_GCE_CHECK"), "true") {
		return nil, errors.New("no credentials: set GOOGLE_APPLICATION_CREDENTIALS, or run gcloud auth application-default login")
	}
	return refreshed("the machine's service account", func(ctx context.Context) (Secret, error) {
		return h.bearer(ctx, tokenRequest{
			url:    at + "/computeMetadata/v1/instance/service-accounts/default/token",
			header: map[string]string{"Metadata-Flavor": "Google"},
		})
	}), nil
}
