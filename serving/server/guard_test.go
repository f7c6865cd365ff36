package server

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/audit"
	"github.com/gorun-ml/gorun/serving/repository"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

var actions = []access.Action{access.Predict, access.Observe, access.Explain, access.Promote}

func rolesOf(t *testing.T, text string) *access.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "roles")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	f := access.NewFile(path)
	if _, err := f.Refresh(); err != nil {
		t.Fatal(err)
	}
	return f
}

// withRoles has an issuer, and a role for each group ACTION:MODELS. bearer signs a token for groups.
func withRoles(t *testing.T) (c Config, bearer func(groups ...string) string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.ES256}}, Algorithms: []string{oidc.ES256}}
	h := httptest.NewServer(keys)
	t.Cleanup(h.Close)
	keys.SetIssuer(h.URL)
	if c.Issuer, err = NewIssuer(t.Context(), h.URL, "models"); err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, a := range actions {
		for name, models := range map[string]string{"all": "*", "sum": "su*", "plain": "plain", "else": "else"} {
			text += fmt.Sprintf("- {who: 'groups=%s:%s', may: %[1]s, models: '%[3]s'}\n", a, name, models)
		}
	}
	c.Roles, c.Routes = rolesOf(t, text), Routes{Health: "/healthy", Predict: "/foretell"}
	return c, func(groups ...string) string {
		claims, _ := json.Marshal(map[string]any{"iss": h.URL, "aud": "models", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix(), "groups": groups})
		return "Bearer " + oidctest.SignIDToken(key, "k", oidc.ES256, string(claims))
	}
}

// allBut is the groups that may do everything but an action.
func allBut(action access.Action) (groups []string) {
	for _, a := range actions {
		if a != action {
			groups = append(groups, string(a)+":all")
		}
	}
	return groups
}

// summing is a server of the model sum and of the parrots.
func summing(t *testing.T, c Config) *Server {
	models := new(repository.Repository)
	models.Put(version(100))
	t.Cleanup(models.Close)
	return NewWriting(models, c, parrots...)
}

// call asks for "METHOD PATH", without a network.
func call(s *Server, request, body, authorization string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", authorization)
	s.Handler().ServeHTTP(w, r)
	return w
}

// TestEveryRouteNeedsItsAction walks the table of routes.
func TestEveryRouteNeedsItsAction(t *testing.T) {
	config, bearer := withRoles(t)
	s := summing(t, config)
	routes := maps.Clone(s.mux.actions)
	routes["POST /foretell"], routes["GET /healthy"] = access.Predict, access.Open
	open := []string{"GET /{$}", "GET /v2/health/live", "GET /v2/health/ready", "GET /ping", "GET /healthy"}
	delete(routes, catchAll)
	filled := strings.NewReplacer("{$}", "", "{owner}/{model}", "a/chatty", "{model}", "sum", "{version}", "100")
	for pattern, action := range routes {
		request, body := filled.Replace(pattern), `{"model":"a/chatty","prompt":"x"}`
		if strings.HasSuffix(pattern, chatPath) {
			body = `{"model":"a/chatty","messages":[{"role":"user","content":"x"}]}`
		}
		if slices.Contains(open, pattern) {
			if w := call(s, request, "", ""); w.Code != http.StatusOK {
				t.Errorf("%s without a token: %d %s", request, w.Code, w.Body)
			}
			continue
		}
		if !slices.Contains(actions, action) {
			t.Errorf("%s has the action %q: want one of %q", pattern, action, actions)
		}
		if w := call(s, request, body, ""); w.Code != http.StatusUnauthorized {
			t.Errorf("%s without a token: %d %s", request, w.Code, w.Body)
		}
		if w := call(s, request, body, bearer(allBut(action)...)); w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "the action "+string(action)) {
			t.Errorf("%s with all actions but %s: %d %s", request, action, w.Code, w.Body)
		}
		if w := call(s, request, body, bearer(string(action)+":all")); w.Code == http.StatusForbidden || w.Code == http.StatusUnauthorized {
			t.Errorf("%s with %s: %d %s", request, action, w.Code, w.Body)
		}
		w := call(s, request, body, bearer(string(action)+":else"))
		lists := action == access.Observe && !strings.Contains(pattern, "{model}")
		if shown := w.Body.String(); w.Code != http.StatusForbidden && (!lists || strings.Contains(shown, "sum") || strings.Contains(shown, "chatty")) {
			t.Errorf("%s with %s for another model: %d %s", request, action, w.Code, w.Body)
		}
	}
	files, _ := filepath.Glob("*.go")
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil || name != "mux.go" && bytes.Contains(text, []byte("mux.routes"+".Handle")) {
			t.Errorf("%s adds a route without an action: use Server.route (%v)", name, err)
		}
	}
}

func TestEveryMethodOverRPCNeedsItsAction(t *testing.T) {
	config, bearer := withRoles(t)
	conn, _, _ := dial(t, config)
	requests := map[string]any{
		"ServerLive": &pb.ServerLiveRequest{}, "ServerReady": &pb.ServerReadyRequest{}, "ServerMetadata": &pb.ServerMetadataRequest{},
		"ModelReady": &pb.ModelReadyRequest{Name: "sum"}, "ModelMetadata": &pb.ModelMetadataRequest{Name: "sum"}, "ModelInfer": twoRows("sum", ""),
	}
	service := pb.GRPCInferenceService_ServiceDesc
	for _, m := range service.Methods {
		method := "/" + service.ServiceName + "/" + m.MethodName
		action := actionsOfRPC[method]
		check := func(want codes.Code, groups ...string) {
			t.Helper()
			ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", bearer(groups...))
			err := conn.Invoke(ctx, method, requests[m.MethodName], &pb.ServerLiveRequest{}) // which has no fields, and so takes any answer
			if grpcstatus.Code(err) != want || err != nil && !strings.Contains(err.Error(), "the action "+string(action)) {
				t.Errorf("%s for %q: %v, want %v", method, groups, err, want)
			}
		}
		if isHealthRPC(method) {
			check(codes.OK)
			continue
		}
		check(codes.OK, string(action)+":sum")
		check(codes.PermissionDenied, allBut(action)...)
		if m.MethodName != "ServerMetadata" {
			check(codes.PermissionDenied, string(action)+":else")
		}
	}
}

func TestCallersSeeOnlyTheirModels(t *testing.T) {
	config, bearer := withRoles(t)
	s := summing(t, config)
	for _, c := range []struct{ request, body, group, has, hasNot string }{
		{"GET /v1/models", "", "observe:sum", `"sum"`, "plain"},
		{"GET /v1/models", "", "observe:plain", `"plain"`, "chatty"},
		{"POST /v2/repository/index", "", "observe:sum", `"sum"`, "error"},
		{"GET /metrics", "", "observe:sum", `{model="sum"`, "plain"},
		{"GET /metrics", "", "observe:plain", `{model="plain"`, "gorun_responses_total"},
		{"GET /metrics", "", "observe:all", `gorun_responses_total{protocol="http",status="403"} 0`, "error"},
		{"GET /v2/models/none", "", "observe:sum", `the action observe for the model \"none\"`, "not found"},
		{"POST " + completionsPath, `{"prompt":"x"}`, "predict:plain", "plain", "chatty"},
		{"POST " + completionsPath, `{"prompt":"x","model":"none"}`, "predict:plain", "the action predict", "not found"},
	} {
		if got := call(s, c.request, c.body, bearer(c.group)).Body.String(); !strings.Contains(got, c.has) || strings.Contains(got, c.hasNot) {
			t.Errorf("%s for %s: %s\nwant %s and no %s", c.request, c.group, got, c.has, c.hasNot)
		}
	}
}

func TestTheLogsSayWho(t *testing.T) {
	config, bearer := withRoles(t)
	path := filepath.Join(t.TempDir(), "audit")
	var err error
	if config.Audit, err = audit.Open(path, func(line string) { t.Error(line) }); err != nil {
		t.Fatal(err)
	}
	defer config.Audit.Close()
	var log bytes.Buffer
	config.Log = slog.New(slog.NewJSONHandler(&log, nil))
	s := summing(t, config)
	s.verb("why", access.Explain, healthy)
	call(s, "POST /v1/models/sum:predict", `{"instances":[[1,2]]}`, bearer("predict:sum"))
	call(s, "POST /v1/models/sum:why", "", bearer("explain:sum"))
	call(s, "GET /metrics", "", "")
	event := fmt.Sprintf(`{"rawPath":"/invocations","headers":{"authorization":%q},"requestContext":{"http":{"method":"POST","sourceIp":"192.0.2.7"}}}`, bearer("predict:else"))
	if out, err := s.invoke(context.Background(), []byte(event)); err != nil || !bytes.Contains(out, []byte(`"statusCode":403`)) {
		t.Errorf("in Lambda: %s, %v", out, err)
	}
	kept, err := os.ReadFile(path)
	lines := strings.Split(strings.TrimSpace(string(kept)), "\n")
	if err != nil || len(lines) != 3 || strings.Count(log.String(), `"who":"sub=ann"`) != 3 {
		t.Fatalf("%v\n%s%s", err, kept, &log)
	}
	for i, want := range []string{
		`"event":"request","who":"sub=ann","from":"192.0.2.1:1234","action":"explain","model":"sum","request":"POST /v1/models/sum:why","status":"200"`,
		`"event":"denied","from":"192.0.2.1:1234","request":"GET /metrics","status":"401"`,
		`"event":"denied","who":"sub=ann","from":"192.0.2.7","action":"predict","model":"sum","request":"POST /invocations","status":"403"`,
	} {
		if !strings.Contains(lines[i], want) {
			t.Errorf("%s\nwant %s", lines[i], want)
		}
	}
}
