package mlflow

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestVariablesOfTheConnection(t *testing.T) {
	seen := make(chan string, 1)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		seen <- fmt.Sprint(r.URL.Path, " ", r.Header.Get("X-MLFLOW-WORKSPACE"), " ", len(r.TLS.PeerCertificates))
	}))
	s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	s.StartTLS()
	defer s.Close()
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	pair := filepath.Join(t.TempDir(), "pair.pem")
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := os.WriteFile(pair, text, 0o600); err != nil {
		t.Fatal(err)
	}
	variables := map[string]string{
		"MLFLOW_TRACKING_URI": strings.Replace(s.URL, "https", "azureml", 1) + "/mlflow/v1.0/workspaces/w?", "MLFLOW_WORKSPACE": "vision",
		"MLFLOW_TRACKING_SERVER_CERT_PATH": pair, "MLFLOW_TRACKING_CLIENT_CERT_PATH": pair,
	}
	lookup := func(name string) string { return variables[name] }
	server, err := newServer(lookup)
	if err == nil {
		err = server.post(t.Context(), "runs/create", nil, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, want := <-seen, "/mlflow/v1.0/workspaces/w/api/2.0/mlflow/runs/create vision 1"; got != want {
		t.Errorf("the server saw %q, want %q", got, want)
	}
	for name, value := range map[string]string{"MLFLOW_TRACKING_AWS_SIGV4": "true", "MLFLOW_TRACKING_AUTH": "kubernetes", "MLFLOW_TRACKING_CLIENT_CERT_PATH": "absent"} {
		was := variables[name]
		variables[name] = value
		if _, err := newServer(lookup); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s=%s: %v, want a refusal by name", name, value, err)
		}
		variables[name] = was
	}
}
