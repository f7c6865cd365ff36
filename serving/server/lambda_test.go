package server

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/repository"
)

// TestLambda plays the runtime API of AWS Lambda: it hands out events, and takes the answers.
func TestLambda(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	invocations := []struct{ event, to, want string }{
		{`{"version":"2.0","rawPath":"/v1/models/sum:predict","headers":{"authorization":"Bearer secret"},"requestContext":{"http":{"method":"POST"}},"body":"{\"instances\":[[1,2]]}"}`, "response", `{"predictions":[[203]]}`},
		{`{"version":"2.0","rawPath":"/v1/models/sum:predict","headers":{"authorization":"Bearer secret"},"requestContext":{"http":{"method":"POST"}},"body":"eyJpbnN0YW5jZXMiOltbMSwyXV19","isBase64Encoded":true}`, "response", `{"predictions":[[203]]}`},
		{`{"httpMethod":"GET","path":"/v2/health/ready","headers":{},"body":null}`, "response", ""},
		{`{"httpMethod":"GET","path":"/v2","headers":{}}`, "response", `a bearer token is required`},
		{`{"instances":[[1,2]]}`, "error", `a bearer token is required`},
	}
	answers := make(chan string, len(invocations))
	at := 0
	runtime := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "GET" {
			if at == len(invocations) {
				stop()
				<-r.Context().Done()
				return
			}
			w.Header().Set("Lambda-Runtime-Aws-Request-Id", "8476a536")
			io.WriteString(w, invocations[at].event)
			at++
			return
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		answers <- r.URL.Path + " " + string(body)
		w.WriteHeader(http.StatusAccepted)
	}))
	defer runtime.Close()
	models := new(repository.Repository)
	defer models.Close()
	models.Put(version(200))
	if err := New(models, Config{Token: "secret"}).ServeLambda(ctx, strings.TrimPrefix(runtime.URL, "http://")); err != nil {
		t.Fatal(err)
	}
	for _, i := range invocations {
		path, body, _ := strings.Cut(<-answers, " ")
		if path != "/2018-06-01/runtime/invocation/8476a536/"+i.to {
			t.Errorf("%s was answered on %s", i.event, path)
		}
		var r reply
		if err := json.Unmarshal([]byte(body), &r); err != nil || !strings.Contains(r.Body+body, i.want) || i.to == "response" && r.Status == 0 {
			t.Errorf("%s: %s", i.event, body)
		}
	}
}

// TestLambdaEvents has each front of a function in the form of its documents. A gateway's path
// begins with what the gateway is called under.
func TestLambdaEvents(t *testing.T) {
	models := new(repository.Repository)
	defer models.Close()
	models.Put(version(200))
	s := New(models, Config{Token: "secret"})
	const rest = `,"body":"{\"instances\":[[1,2]]}","isBase64Encoded":false}`
	const bearer = `"headers":{"authorization":"Bearer secret","content-type":"application/json"}`
	http := func(path, stage string) string {
		return `{"version":"2.0","routeKey":"$default","rawPath":"` + path + `","rawQueryString":"",` + bearer +
			`,"requestContext":{"stage":"` + stage + `","http":{"method":"POST","path":"` + path + `","protocol":"HTTP/1.1"}}` + rest
	}
	rest1 := func(path, stage, whole string) string {
		return `{"resource":"/{proxy+}","path":"` + path + `","httpMethod":"POST",` + bearer + `,"multiValueHeaders":{"authorization":["Bearer secret"],"content-type":["application/json"]}` +
			`,"requestContext":{"stage":"` + stage + `","path":"` + whole + `","resourcePath":"/{proxy+}","httpMethod":"POST"}` + rest
	}
	balancer := func(path, headers string) string {
		return `{"requestContext":{"elb":{"targetGroupArn":"arn:aws:elasticloadbalancing:us-east-1:123456789012:targetgroup/digits/1"}},"httpMethod":"POST","path":"` + path + `",` + headers + rest
	}
	const predict = "/v1/models/sum:predict"
	const lists = `"multiValueHeaders":{"authorization":["Bearer secret"],"content-type":["application/json"]}`
	for name, c := range map[string]struct{ event, headers string }{
		"a function's URL":                 {http(predict, "$default"), "headers"},
		"an HTTP API's stage":              {http("/prod"+predict, "prod"), "headers"},
		"a stage called like a protocol":   {http("/v1"+predict, "v1"), "headers"},
		"a REST API":                       {rest1(predict, "v1", "/v1"+predict), "headers"},
		"a REST API on a domain":           {rest1("/digits"+predict, "prod", "/digits"+predict), "headers"},
		"an HTTP API in format 1.0":        {rest1("/prod"+predict, "prod", "/prod"+predict), "headers"},
		"a load balancer":                  {balancer(predict, bearer), "headers"},
		"a load balancer's rule":           {balancer("/models/digits"+predict, bearer), "headers"},
		"a load balancer's lists":          {balancer(predict, lists), "multiValueHeaders"},
		"a load balancer that leaves : be": {balancer("/v1/models/sum%3Apredict", lists), "multiValueHeaders"},
	} {
		out, err := s.invoke(t.Context(), []byte(c.event))
		var got map[string]any
		if err := json.Unmarshal(out, &got); err != nil {
			t.Fatalf("%s: %s, %v", name, out, err)
		}
		if err != nil || got["statusCode"] != 200.0 || got["body"] != `{"predictions":[[203]]}` {
			t.Errorf("%s: %s, %v", name, out, err)
		}
		var kind any = "application/json"
		if c.headers == "multiValueHeaders" {
			kind = []any{kind}
		}
		if h, _ := got[c.headers].(map[string]any); !reflect.DeepEqual(h["Content-Type"], kind) || got["headers"] != nil && got["multiValueHeaders"] != nil {
			t.Errorf("%s: answered with %s, want %s alone", name, out, c.headers)
		}
	}
	for path, want := range map[string]int{
		"/prod/": 200, "/prod": 200, "/": 200, "": 200, "/prod/v2/health/live": 200, // the page, and health, are for all
		"/other/": 404, "/v2/models/": 404, "/prod/v2/nothing": 404, "/100%": 404,
	} {
		event := strings.Replace(http(path, "prod"), `"method":"POST"`, `"method":"GET"`, 1)
		var got reply
		if out, err := s.invoke(t.Context(), []byte(event)); err != nil || json.Unmarshal(out, &got) != nil || got.Status != want {
			t.Errorf("GET %q: %d, %v, want %d", path, got.Status, err, want)
		}
	}
}

func TestAnInvocationWithoutHTTPGetsTheBareAnswer(t *testing.T) {
	models := new(repository.Repository)
	defer models.Close()
	models.Put(version(200))
	out, err := New(models, Config{}).invoke(t.Context(), []byte(`{"instances":[[1,2]]}`))
	if err != nil || string(out) != `{"predictions":[[203]]}` {
		t.Errorf("%s, %v", out, err)
	}
}

// FuzzInvoke has any event answered, or refused.
func FuzzInvoke(f *testing.F) {
	f.Add([]byte(`{"version":"2.0","rawPath":"/v2","rawQueryString":"a=b","headers":{"a":"b"},"requestContext":{"http":{"method":"POST"}},"body":"e30=","isBase64Encoded":true}`))
	f.Add([]byte(`{"httpMethod":"GET","path":"v2"}`))
	f.Add([]byte(`{"httpMethod":"GET","path":"//a/../v2/","multiValueHeaders":{"a":["b","c"]},"requestContext":{"stage":"a"}}`))
	f.Add([]byte(`{"instances":[[1,2]]}`))
	models := new(repository.Repository)
	models.Put(version(200))
	s := New(models, Config{})
	f.Fuzz(func(t *testing.T, payload []byte) {
		out, err := s.invoke(t.Context(), payload)
		if err == nil && len(out) > 0 && !json.Valid(out) {
			t.Errorf("%q: %q", payload, out)
		}
	})
}
