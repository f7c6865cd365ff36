package spot

import (
	"context"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func only(name, value string) func(string) (string, bool) {
	return func(asked string) (string, bool) {
		if asked != name {
			return "", false
		}
		return value, true
	}
}

func noFile(string) ([]byte, error) { return nil, fs.ErrNotExist }

func TestOnlyACloudIsAsked(t *testing.T) {
	for _, c := range []struct{ file, text, disabled, want string }{
		{"sys_vendor", "Amazon EC2\n", "", "AWS"},
		{"sys_vendor", "Amazon EC2\n", "true", ""},
		{"product_name", "Google Compute Engine\n", "", "Google Cloud"},
		{"chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77\n", "", "Azure"},
		{"sys_vendor", "Microsoft Corporation\n", "", ""},
	} {
		got, found := Find(only("AWS_EC2_METADATA_DISABLED", c.disabled), func(file string) ([]byte, error) {
			if path.Base(file) != c.file {
				return noFile(file)
			}
			return []byte(c.text), nil
		})
		if got.Name != c.want || found != (c.want != "") {
			t.Errorf("%+v: found %q", c, got.Name)
		}
	}
}

// TestNotices has a server give harmless answers at first. AWS's sessions expire meanwhile.
func TestNotices(t *testing.T) {
	const aws, google, azure = "AWS_EC2_METADATA_SERVICE_ENDPOINT", "GCE_METADATA_HOST", "AZURE_POD_IDENTITY_AUTHORITY_HOST"
	const calm = 20 // requests
	harmless := map[string]string{
		"preempted": "FALSE", "maintenance-event": "MIGRATE_ON_HOST_MAINTENANCE", "name": "set_1",
		"scheduledevents": `{"Events":[{"EventType":"Freeze","Resources":["set_1"]},{"EventType":"Preempt","Resources":["set_2"]}]}`,
	}
	for _, c := range []struct{ variable, entry, answer, want string }{
		{aws, "instance-action", `{"action":"terminate"}`, "AWS interrupts"},
		{aws, "rebalance", `{"noticeTime":"2999-01-01T00:00:00Z"}`, "AWS expects"},
		{google, "preempted", "TRUE", "Google Cloud preempts"},
		{google, "maintenance-event", "TERMINATE_ON_HOST_MAINTENANCE", "Google Cloud stops"},
		{azure, "scheduledevents", `{"Events":[{"EventType":"Preempt","Resources":["set_1"]}]}`, "Azure has scheduled the event Preempt"},
	} {
		var requests atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n, entry := int(requests.Add(1)), path.Base(r.URL.Path)
			session := strconv.Itoa(n / 8)
			known := map[string]bool{
				aws: r.Header.Get("X-aws-ec2-metadata-token") == session, google: r.Header.Get("Metadata-Flavor") == "Google", azure: r.Header.Get("Metadata") == "true",
			}
			switch {
			case entry == "token" && r.Method == http.MethodPut:
				io.WriteString(w, session)
			case !known[c.variable]:
				w.WriteHeader(http.StatusUnauthorized)
			case entry == c.entry && n > calm:
				io.WriteString(w, c.answer)
			case harmless[entry] != "":
				io.WriteString(w, harmless[entry])
			default:
				http.NotFound(w, r)
			}
		}))
		cloud, _ := Find(only(c.variable, server.Listener.Addr().String()), noFile)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if got := cloud.Wait(ctx, 0, func(line string) { t.Error(line) }); !strings.HasPrefix(got, c.want) || requests.Load() <= calm {
			t.Errorf("%s: %q after %d requests, want %s after %d", c.entry, got, requests.Load(), c.want, calm)
		}
		cancel()
		server.Close()
	}
}

func TestOldRebalanceRecommendationIsIgnored(t *testing.T) {
	var asked atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch entry := path.Base(r.URL.Path); {
		case entry == "rebalance":
			io.WriteString(w, `{"noticeTime":"2020-01-01T00:00:00Z"}`)
		case entry == "instance-action" && asked.Add(1) < 5:
			http.NotFound(w, r)
		default:
			io.WriteString(w, "{}")
		}
	}))
	defer server.Close()
	cloud, _ := Find(only("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL), noFile)
	var warnings []string
	got := cloud.Wait(t.Context(), 0, func(line string) { warnings = append(warnings, line) })
	if !strings.HasPrefix(got, "AWS interrupts") || len(warnings) != 1 || !strings.Contains(warnings[0], "2020-01-01") {
		t.Errorf("notice %q after the warnings %q, want the interruption after one warning", got, warnings)
	}
}

func TestAServerThatRefusesIsNamed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer server.Close()
	cloud, _ := Find(only("GCE_METADATA_HOST", server.URL), noFile)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	said := ""
	if got := cloud.Wait(ctx, 0, func(line string) { said = line; cancel() }); got != "" || !strings.Contains(said, "403") {
		t.Errorf("notice %q, warning %q", got, said)
	}
}
