// Package spot waits for a cloud provider's notice that this spot or preemptible machine is about to be terminated.
// It polls the provider's metadata server, which is reachable only from the machine itself.
package spot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// Every is the interval at which to poll a cloud's metadata server for a termination notice. The shortest notice
// period, on Google Cloud and Azure, is 30 s.
const Every = time.Second

// requestTimeout is the timeout for a request to a metadata server.
const requestTimeout = 5 * time.Second

// A Cloud is the metadata server of the cloud that this machine runs in.
type Cloud struct {
	Name string
	URL  string
	ask  func(ctx context.Context, s *server) (notice string, err error)
}

// Find detects the cloud from the provider's environment variable for the metadata server's address or, failing
// that, from the machine's firmware data. It makes no network requests.
func Find(lookup func(name string) (string, bool), read func(path string) ([]byte, error)) (Cloud, bool) {
	const linkLocal = "http://169.254.169.254"
	clouds := []struct {
		Cloud
		variable, file, mark string
	}{
		{Cloud{"AWS", linkLocal, askAWS}, "AWS_EC2_METADATA_SERVICE_ENDPOINT", "sys_vendor", "Amazon EC2"},
		{Cloud{"Google Cloud", linkLocal, askGoogle}, "GCE_METADATA_HOST", "product_name", "Google Compute Engine"},
		{Cloud{"Azure", linkLocal, askAzure}, "AZURE_POD_IDENTITY_AUTHORITY_HOST", "chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77"},
	}
	if off, _ := lookup("AWS_EC2_METADATA_DISABLED"); strings.EqualFold(off, "true") {
		clouds = clouds[1:]
	}
	for _, c := range clouds {
		if address, _ := lookup(c.variable); address != "" {
			c.URL = strings.TrimRight(address, "/")
			if !strings.Contains(address, "://") {
				c.URL = "http://" + c.URL
			}
			return c.Cloud, true
		}
	}
	for _, c := range clouds {
		if text, _ := read("/sys/class/dmi/id/" + c.file); strings.TrimSpace(string(text)) == c.mark {
			return c.Cloud, true
		}
	}
	return Cloud{}, false
}

// Wait polls at the given interval until there is a termination notice, and returns a description of it. It returns
// "" when ctx is done. If several consecutive requests fail, it warns once and keeps polling.
func (c Cloud) Wait(ctx context.Context, every time.Duration, warn func(line string)) string {
	const patience = 3
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	s := &server{url: c.URL, warn: warn, began: time.Now()}
	s.client = http.Client{Transport: new(http.Transport), Timeout: requestTimeout, CheckRedirect: stay} // no proxy
	defer s.client.CloseIdleConnections()
	for failed, warned := 0, false; ; {
		notice, err := c.ask(ctx, s)
		switch {
		case ctx.Err() != nil:
			return ""
		case notice != "":
			return c.Name + " " + notice
		case err == nil:
			failed = 0
		default:
			failed++
			if failed == patience && !warned {
				warned = true
				warn(fmt.Sprintf("--spot: cannot get termination notices from %s's metadata server: %v", c.Name, err))
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(every):
		}
	}
}

// server is a metadata server client and the state that it keeps between polls.
type server struct {
	url    string
	client http.Client
	warn   func(line string)
	began  time.Time // time of the first request

	token   string    // AWS session token
	ignored time.Time // time of the rebalance recommendation that was ignored
	name    string    // machine name, on Azure
	enabled bool      // Azure has answered a request for scheduled events
}

// errAbsent means that the server doesn't have the requested entry.
var errAbsent = errors.New("404 Not Found")

// do sends a request with one header and returns the response body.
func (s *server) do(ctx context.Context, method, path, header, value string) (string, error) {
	q, err := http.NewRequestWithContext(ctx, method, s.url+path, nil)
	if err != nil {
		return "", err
	}
	q.Header.Set(header, value)
	a, err := s.client.Do(q)
	if err != nil {
		return "", err
	}
	defer a.Body.Close() // read-only
	text, err := io.ReadAll(io.LimitReader(a.Body, 1<<20))
	switch a.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		err = fmt.Errorf("%s: %w", path, errAbsent)
	default:
		err = cmp.Or(err, fmt.Errorf("%s: %s", path, a.Status))
	}
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(string(text)), nil
}
