// Package store is a small client of object stores that speak the protocol of Amazon S3: put,
// get, list and delete, signed with Signature Version 4. Every request is bounded in time and
// tried again where that may help.
package store

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Scheme begins the address of a bucket: s3://bucket/prefix.
const Scheme = "s3://"

// Variables are what Open looks up.
func Variables() []string {
	return []string{"AWS_ENDPOINT_URL", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"}
}

// Bucket is the objects of a bucket whose keys begin with a prefix; names are keys without it.
// It may be used by several goroutines.
type Bucket struct {
	Address string // s3://bucket/prefix, without a slash at its end

	base   url.URL // of the bucket
	prefix string  // with a slash at its end, unless it is empty
	signer signer
	client *http.Client
	policy policy
}

// policy bounds a request.
type policy struct {
	tries int           // in all
	pause time.Duration // after the first; doubled with each
	most  time.Duration // that a pause grows to
	idle  time.Duration // without a byte sent or received, until a try has failed
}

var patient = policy{tries: 6, pause: 200 * time.Millisecond, most: 5 * time.Second, idle: 20 * time.Second}

// errUsage is what the user has to mend.
var errUsage = errors.New("object store")

// Open reads an address and, by lookup, the variables that say where the store is and whose
// requests they are. It sends nothing.
func Open(address string, lookup func(name string) (string, bool)) (*Bucket, error) {
	rest, ok := strings.CutPrefix(address, Scheme)
	name, prefix, _ := strings.Cut(rest, "/")
	if !ok || !validName(name) {
		return nil, fmt.Errorf("%w %s: want s3://BUCKET/PREFIX", errUsage, address)
	}
	prefix = strings.Trim(prefix, "/")
	for part := range strings.SplitSeq(prefix, "/") {
		if prefix != "" && (part == "" || part == "." || part == "..") {
			return nil, fmt.Errorf("%w %s: its prefix has an empty or dotted part", errUsage, address)
		}
	}
	text := func(name string) string { v, _ := lookup(name); return strings.TrimSpace(v) }
	b := &Bucket{
		Address: strings.TrimSuffix(Scheme+name+"/"+prefix, "/"), policy: patient,
		signer: signer{key: text("AWS_ACCESS_KEY_ID"), secret: text("AWS_SECRET_ACCESS_KEY"), token: text("AWS_SESSION_TOKEN"), region: cmp.Or(text("AWS_REGION"), "us-east-1")},
	}
	if prefix != "" {
		b.prefix = prefix + "/"
	}
	for _, v := range []struct{ name, value string }{{"AWS_ACCESS_KEY_ID", b.signer.key}, {"AWS_SECRET_ACCESS_KEY", b.signer.secret}} {
		if v.value == "" {
			return nil, fmt.Errorf("%w %s: %s is not set", errUsage, address, v.name)
		}
	}
	if err := b.place(name, text("AWS_ENDPOINT_URL")); err != nil {
		return nil, err
	}
	// Redirects lead to another region, where the signature is wrong.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	transport := http.DefaultTransport.(*http.Transport).Clone() // the default is one
	transport.DisableCompression = true
	b.client = &http.Client{Transport: transport, CheckRedirect: stay}
	return b, nil
}

// place finds the bucket's own URL: below an endpoint, or Amazon's.
func (b *Bucket) place(name, endpoint string) error {
	if endpoint == "" {
		store := "s3." + b.signer.region + "." + domain(b.signer.region)
		b.base = url.URL{Scheme: "https", Host: name + "." + store, Path: "/"}
		if strings.Contains(name, ".") { // which certificates for *.s3 don't cover
			b.base.Host, b.base.Path = store, "/"+name+"/"
		}
		return nil
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.User != nil {
		return fmt.Errorf("%w: AWS_ENDPOINT_URL=%s: want http://HOST:PORT or https://HOST", errUsage, endpoint)
	}
	b.base = url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimSuffix(u.Path, "/") + "/" + name + "/"}
	return nil
}

// validName says whether a bucket can have this name, so that it is safe in a URL.
func validName(name string) bool {
	if len(name) < 3 || len(name) > 63 || strings.Contains(name, "..") {
		return false
	}
	return !strings.ContainsFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '-' || r == '.')
	})
}

// Close lets go of idle connections.
func (b *Bucket) Close() { b.client.CloseIdleConnections() }

// IsAddress says whether s names objects in a store, and not a folder.
func IsAddress(s string) bool {
	return strings.HasPrefix(s, Scheme) || strings.HasPrefix(s, "gs://") || strings.HasPrefix(s, "az://")
}
