package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

// wire is a network within this process, so that time can be simulated. It dials nothing.
type wire func(*http.Request) (*http.Response, error)

func (w wire) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	defer r.Body.Close()
	return w(r)
}

func wireTo(h http.HandlerFunc) wire {
	return func(r *http.Request) (*http.Response, error) {
		answer := httptest.NewRecorder()
		r = r.Clone(r.Context())
		r.Method = cmp.Or(r.Method, http.MethodGet)
		r.Header.Set("Content-Length", fmt.Sprint(r.ContentLength))
		h(answer, r)
		return answer.Result(), context.Cause(r.Context())
	}
}

func openOver(t *testing.T, w wire, address string, env storetest.Environment) *Bucket {
	t.Helper()
	b, err := openOn(address, credentials.Host{Lookup: env.Lookup, Transport: w})
	check(t, err)
	return b
}

// simulated runs a test in simulated time for each store, by each way to credentials of one hour.
func simulated(t *testing.T, test func(t *testing.T, b *Bucket, server *storetest.Server)) {
	for _, scheme := range storetest.Schemes() {
		server := storetest.Start(scheme)
		defer server.Close()
		if server.Real() {
			t.Skip("a real store has a real clock")
		}
		_, hourly := server.Logins()
		for _, way := range hourly {
			t.Run(scheme+"/"+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					server.Disturb(nil)
					server.Outage(false)
					test(t, openOver(t, wireTo(server.ServeHTTP), server.Address(way), server.Login(way)), server)
				})
			})
		}
	}
}

// A job writes every 8 minutes from 4 goroutines. The pod's token changes all the time.
func TestTwelveHours(t *testing.T) {
	simulated(t, func(t *testing.T, b *Bucket, server *storetest.Server) {
		before, _ := server.Tokens()
		for end := time.Now().Add(12 * time.Hour); time.Now().Before(end); <-time.After(8 * time.Minute) {
			var all sync.WaitGroup
			for i := range 4 {
				all.Go(func() {
					if err := b.Put(t.Context(), fmt.Sprint(i), body("state")); err != nil {
						t.Errorf("at %v: %v", time.Now(), err)
					}
				})
			}
			all.Wait()
			if time.Now().Minute() < 8 {
				server.Rotate()
			}
		}
		// One every 56 minutes: at the first write within 5 minutes of the end.
		if issued, refused := server.Tokens(); issued-before != 13 || refused > 0 {
			t.Errorf("%d credentials were issued and %d requests refused, want 13 and 0", issued-before, refused)
		}
	})
}

// A server opens its bucket again at every poll.
func TestPollsKeepCredentials(t *testing.T) {
	simulated(t, func(t *testing.T, b *Bucket, server *storetest.Server) {
		env, ctx := server.Login(path.Base(t.Name())), KeepCredentials(t.Context())
		polls := func(after string) {
			t.Helper()
			before, _ := server.Tokens()
			for range 3 {
				<-time.After(10 * time.Second)
				check(t, openOver(t, wireTo(server.ServeHTTP), b.Address, env).Put(ctx, "x", body("y")))
			}
			if issued, _ := server.Tokens(); issued-before != 1 {
				t.Errorf("3 polls after %s got %d credentials, want 1", after, issued-before)
			}
		}
		polls("the start")
		<-time.After(time.Hour)
		polls("an hour")
		server.Revoke()
		polls("a revocation")
		server.Disturb(func(int, *http.Request) storetest.Fault { return storetest.Forbidden })
		if err := b.Put(ctx, "x", body("y")); !errors.Is(err, ErrRefused) {
			t.Errorf("%v, want a refusal", err)
		}
		server.Disturb(nil)
		polls("a missing permission")
		if file := env["AWS_CONFIG_FILE"] + env["GOOGLE_APPLICATION_CREDENTIALS"]; file != "" {
			text, err := os.ReadFile(file)
			check(t, err)
			check(t, os.WriteFile(file, []byte(strings.NewReplacer("\n", "\n\n", "{", "{ ").Replace(string(text))), 0o600))
			polls("a change of the profile or key file")
		}
		if env["AWS_WEB_IDENTITY_TOKEN_FILE"]+env["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"]+env["AZURE_FEDERATED_TOKEN_FILE"] != "" {
			server.Rotate()
			polls("a new token file")
		}
	})
}

func TestIssuersOutage(t *testing.T) {
	simulated(t, func(t *testing.T, b *Bucket, server *storetest.Server) {
		check(t, b.Put(t.Context(), "x", body("y")))
		server.Outage(true)
		<-time.After(59 * time.Minute)
		check(t, b.Put(t.Context(), "x", body("y"))) // the old ones still work
		<-time.After(2 * time.Minute)
		err := b.Put(t.Context(), "x", body("y"))
		if said := fmt.Sprint(err); !strings.HasPrefix(said, "no credentials from "+b.source.Name) || !strings.Contains(said, "503") || !strings.Contains(said, "(tried ") {
			t.Errorf("%v, want the issuer's failure", err)
		}
		server.Outage(false)
		check(t, b.Put(t.Context(), "x", body("y")))
	})
}

// Credentials that a store refuses before their time are replaced, once a request.
func TestRevokedCredentials(t *testing.T) {
	simulated(t, func(t *testing.T, b *Bucket, server *storetest.Server) {
		check(t, b.Put(t.Context(), "x", body("y")))
		server.Revoke()
		_, _, err := b.Stat(t.Context(), "x")
		check(t, err)
		requests := 0
		server.Disturb(func(n int, _ *http.Request) storetest.Fault { requests = n; server.Revoke(); return storetest.None })
		if err := b.Put(t.Context(), "x", body("y")); !errors.Is(err, ErrRefused) || !strings.HasSuffix(err.Error(), b.source.Name) || requests != 2 {
			t.Errorf("%v after %d requests, want a refusal that names the credentials after 2", err, requests)
		}
	})
}

// Credentials that nobody can refresh, and wrong ones, are named and never shown.
func TestWrongCredentials(t *testing.T) {
	const wrong = "d3Jvbmcgd3Jvbmcgd3Jvbmcg"
	for _, c := range [][5]string{
		{"s3", "keys", "AWS_SECRET_ACCESS_KEY", wrong, "SignatureDoesNotMatch: said the store: refused: check the key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		{"s3", "keys", "AWS_SESSION_TOKEN", wrong, "ExpiredToken: said the store: refused: renew the key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		{"s3", "web", "AWS_ROLE_ARN", "arn:other", "no credentials from the role arn:other: "},
		{"s3", "container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "/no/token", "/no/token: no such file"},
		{"gs", "metadata", "CLOUDSDK_AUTH_ACCESS_TOKEN", wrong, "check the token in CLOUDSDK_AUTH_ACCESS_TOKEN"},
		{"az", "key", "AZURE_STORAGE_KEY", wrong, "check the key in AZURE_STORAGE_KEY"},
		{"az", "sas", "AZURE_STORAGE_SAS_TOKEN", "sig=" + wrong, "check the SAS in AZURE_STORAGE_SAS_TOKEN"},
		{"az", "secret", "AZURE_CLIENT_SECRET", wrong, "400 Bad Request: invalid_grant: client_id=trainer&client_secret=(secret)&"},
	} {
		server := storetest.Start(c[0])
		defer server.Close()
		_, _, err := open(t, server.Address("run"), server.Login(c[1]).With(c[2], c[3]).Lookup).Get(t.Context(), "x")
		if said := fmt.Sprint(err); !errors.Is(err, ErrRefused) || errors.Is(err, fs.ErrNotExist) || !strings.Contains(said, c[4]) || strings.Contains(said, wrong) || strings.Contains(said, "proof-") {
			t.Errorf("%s: %v, want %s, and no secret", c[2], err, c[4])
		}
	}
}

// strangers runs a test for each dialect, with something in the place of the store.
func strangers(t *testing.T, w wire, test func(t *testing.T, b *Bucket)) {
	const at = "http://127.0.0.1:1" // which a wire doesn't dial
	env := storetest.Nowhere().With("AWS_ENDPOINT_URL", at, "AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", hidden, "AWS_SESSION_TOKEN", hidden,
		"CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE", at, "CLOUDSDK_AUTH_ACCESS_TOKEN", hidden,
		"AZURE_STORAGE_ACCOUNT", "tests", "AZURE_STORAGE_SERVICE_ENDPOINT", at, "AZURE_STORAGE_SAS_TOKEN", "se=2000-01-02&sig="+url.QueryEscape(hidden))
	for _, scheme := range storetest.Schemes() {
		t.Run(scheme, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, openOver(t, w, scheme+"://ckpt/run", env)) })
		})
	}
}

const hidden = "hidden/in+errors="

// fails wants all calls to fail with a text, without a secret, and without saying that an object is missing.
func fails(want string) func(*testing.T, *Bucket) {
	return func(t *testing.T, b *Bucket) {
		for verb, err := range everything(t.Context(), b) {
			if said := fmt.Sprint(err); !strings.Contains(said, want) || strings.Contains(said, "hidden") || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %v, want %s", b.kind.actions[verb], err, want)
			}
		}
	}
}

func TestAProxysPage(t *testing.T) {
	for _, status := range []int{200, 302, 403, 404, 407, 502} {
		strangers(t, wireTo(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			w.WriteHeader(status)
			if r.Method != http.MethodHead {
				fmt.Fprintf(w, "<!DOCTYPE html><html><body>Log in to see %s</body></html>", r.URL)
			}
		}), fails("127.0.0.1:1 returned a web page"))
	}
}

// A new identity is refused until it has propagated. One that stays refused ends the job before it trains.
func TestANewIdentity(t *testing.T) {
	for _, c := range []struct {
		scheme, way, text string
		status            int
	}{
		{"s3", "web", "<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>", 400},
		{"az", "metadata", "", 404},
		{"az", "msi", "", 410},
		{"az", "federated", `{"error":"invalid_request","error_description":"AADSTS70021: no record"}`, 400},
	} {
		server := storetest.Start(c.scheme)
		defer server.Close()
		for _, lasts := range []time.Duration{70 * time.Second, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				b := openOver(t, wireTo(func(w http.ResponseWriter, r *http.Request) {
					if time.Since(start) < lasts {
						http.Error(w, c.text, c.status)
						return
					}
					server.ServeHTTP(w, r)
				}), server.Address("run"), server.Login(c.way))
				err := b.Probe(t.Context(), "x")
				if took := time.Since(start); errors.Is(err, ErrRefused) != (lasts == time.Hour) || took < 70*time.Second || took > 2*time.Minute {
					t.Errorf("%s by %s, refused for %v: %v after %v", c.scheme, c.way, lasts, err, took)
				}
			})
		}
	}
}

func TestAStoreThatAlwaysFails(t *testing.T) {
	hangs := wireTo(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	strangers(t, hangs, fails("nothing was sent or received for 20s (tried 6 times)"))
	strangers(t, hangs, func(t *testing.T, b *Bucket) {
		cause := errors.New("the grace is over")
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, cause)
		defer cancel()
		if err := b.Put(ctx, "x", body("y")); !errors.Is(err, cause) {
			t.Errorf("%v, want the cause", err)
		}
	})
	strangers(t, func(*http.Request) (*http.Response, error) { return nil, errors.New("connection refused") }, fails("connection refused (tried 6 times)"))
	strangers(t, wireTo(func(w http.ResponseWriter, r *http.Request) {
		repeated := r.URL.RawQuery + r.Header.Get("X-Amz-Security-Token") + r.Header.Get("Authorization")
		http.Error(w, "<Error><Message>"+strings.ReplaceAll(repeated, "&", " ")+"</Message></Error>", http.StatusServiceUnavailable)
	}), fails("503 Service Unavailable: "))
}

func TestAnExpiredSAS(t *testing.T) {
	strangers(t, wireTo(func(http.ResponseWriter, *http.Request) {}), func(t *testing.T, b *Bucket) {
		<-time.After(25 * time.Hour)
		if b.kind.scheme == "az://" {
			fails("the SAS in AZURE_STORAGE_SAS_TOKEN expired at 2000-01-02T00:00:00Z: get a new one")(t, b)
		}
	})
}

// trickle gives a byte every 15 s.
type trickle struct {
	ctx context.Context
	io.Reader
}

func (r trickle) Read(p []byte) (int, error) {
	<-time.After(15 * time.Second)
	if r.ctx.Err() != nil {
		return 0, r.ctx.Err()
	}
	return r.Reader.Read(p[:1])
}

func TestASlowStoreIsWaitedFor(t *testing.T) {
	strangers(t, func(r *http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: 200, ContentLength: 12, Body: io.NopCloser(trickle{r.Context(), strings.NewReader("slowly, sure")})}, nil
	}, func(t *testing.T, b *Bucket) {
		if got := text(t, b, "x"); got != "slowly, sure" {
			t.Errorf("got %q", got)
		}
	})
}

func TestADamagedDownload(t *testing.T) {
	for _, header := range []http.Header{{"X-Amz-Checksum-Crc32": {"AAAAAA=="}}, {"X-Goog-Hash": {"md5=x, crc32c=AAAAAA=="}}, {"Content-Md5": {"AAAA"}, "X-Ms-Blob-Type": {"BlockBlob"}}} {
		strangers(t, func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: 200, ContentLength: 4, Header: header, Body: io.NopCloser(strings.NewReader("torn"))}, nil
		}, func(t *testing.T, b *Bucket) {
			r, size, err := b.Get(t.Context(), "x")
			check(t, err)
			defer r.Close()
			if _, err := io.ReadFull(r, make([]byte, size)); !strings.Contains(fmt.Sprint(err), "corrupted in transit") {
				t.Errorf("%v, want the damage to be found", err)
			}
		})
	}
}

func TestAListWithoutEnd(t *testing.T) {
	strangers(t, wireTo(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("maxResults") {
			fmt.Fprint(w, `{"kind":"storage#objects","nextPageToken":"1"}`)
			return
		}
		fmt.Fprint(w, "<EnumerationResults><NextMarker>1</NextMarker><IsTruncated>true</IsTruncated><NextContinuationToken>1</NextContinuationToken></EnumerationResults>")
	}), func(t *testing.T, b *Bucket) {
		if _, err := b.List(t.Context()); !strings.Contains(fmt.Sprint(err), "the same page of a listing twice") {
			t.Errorf("%v, want the loop to be named", err)
		}
	})
}

func TestABucketInAnotherRegion(t *testing.T) {
	server := storetest.New()
	defer server.Close()
	env := server.Login("").With("AWS_REGION", "")
	b := open(t, server.Address("run"), env.Lookup)
	b.policy.tries = 1
	if err := b.Put(t.Context(), "x", body("y")); !strings.Contains(fmt.Sprint(err), "the bucket is in eu-test-1: set AWS_REGION") {
		t.Errorf("%v, want the region to be named", err)
	}
	b = open(t, server.Address("run"), env.Lookup)
	if _, _, err := b.Stat(t.Context(), "x"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%v, want the answer of the bucket's region", err)
	}
}

func TestRetryAfterIsHonored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := wireTo(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "30")
			w.WriteHeader(http.StatusServiceUnavailable)
		})
		b := openOver(t, busy, "s3://bucket", storetest.Environment{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key", "AWS_REGION": "us-east-1"})
		start := time.Now()
		_, _, err := b.Get(t.Context(), "object")
		if took, want := time.Since(start), time.Duration(b.policy.tries-1)*30*time.Second; err == nil || took != want {
			t.Errorf("Get returned %v after %v, want an error after %v", err, took, want)
		}
	})
}
