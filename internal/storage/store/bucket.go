// Package store is a small client for object stores: Amazon S3 and S3-compatible stores, Google Cloud Storage, and
// Azure Blob Storage. Every request has a timeout and is retried where that may help. Each provider implements only
// the encoding of its requests and responses.
package store

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// A Bucket gives access to the objects of a bucket under a key prefix. Object names are relative to the prefix. The
// name "" refers to the object whose key is the prefix itself. A Bucket is safe for concurrent use.
type Bucket struct {
	Address string // such as s3://bucket/prefix, without a trailing slash

	root     string // Address without the prefix
	prefix   string // ends in a slash, unless empty
	kind     kind
	protocol protocol
	source   *credentials.Source
	client   http.RoundTripper // never follows redirects, which could leak credentials
	policy   policy
	skew     atomic.Int64 // nanoseconds by which the store's clock is ahead of the local clock
}

// A protocol implements the API of one provider.
type protocol interface {
	wireFormat
	// put stores an object. If was is not nil, the object's current version must be *was, where "" means that the
	// object does not exist.
	put(ctx context.Context, key string, c content, was *string) error
	stat(ctx context.Context, key string) (bytes int64, version string, err error)
	// page returns one page of a listing, with full keys as names. token is "" for the first page, and next is ""
	// after the last. A shallow listing has one entry per directory, whose name ends in a slash.
	page(ctx context.Context, prefix string, shallow bool, token string) (objects []Object, next string, err error)
}

// A wireFormat builds a provider's requests and decodes its error responses.
type wireFormat interface {
	url(q request) string
	sign(r *http.Request, q request, s credentials.Secret) error
	fault(resp *http.Response, text []byte) fault
}

// A policy holds the retry settings and size limits for requests.
type policy struct {
	tries    int           // total attempts
	pause    time.Duration // backoff after the first attempt; doubles each time
	maxPause time.Duration // maximum backoff
	idle     time.Duration // an attempt fails if no byte is transferred for this long
	part     int64         // part size of multipart uploads, in bytes
	page     int           // objects per page of a listing
}

var defaultPolicy = policy{tries: 6, pause: 200 * time.Millisecond, maxPause: 5 * time.Second, idle: 20 * time.Second, part: 32 << 20, page: 1000}

// Open returns the bucket at an object store URL. It uses lookup to read the environment variables that specify the
// endpoint and the credentials. It makes no requests.
func Open(address string, lookup func(name string) (string, bool)) (*Bucket, error) {
	// Use HTTP/1.1: parts upload faster over separate connections, and a retry never reuses a dead connection.
	transport := &http.Transport{
		Proxy: proxy, DialContext: (&net.Dialer{}).DialContext, DisableCompression: true,
		MaxIdleConnsPerHost: 2 * concurrentParts, IdleConnTimeout: time.Minute, ExpectContinueTimeout: time.Second,
	}
	return openOn(address, credentials.Host{Lookup: lookup, Firmware: "/sys/class/dmi/id", Transport: transport})
}

// KeepCredentials returns a context for callers that repeatedly open a bucket with the same environment. Requests
// in that context reuse credentials until they expire, their files change or the store rejects them.
func KeepCredentials(ctx context.Context) context.Context { return credentials.WithCache(ctx) }

func openOn(address string, h credentials.Host) (*Bucket, error) {
	k, name, prefix, err := parse(address)
	b := &Bucket{root: k.scheme + name, kind: k, client: h.Transport, policy: defaultPolicy}
	if err == nil {
		b.protocol, b.source, err = k.open(b, h, name)
	}
	if err != nil {
		return nil, fmt.Errorf("object store %s: %w", location.Shown(address), err)
	}
	b.Address = b.root
	if prefix != "" {
		b.Address, b.prefix = b.root+"/"+prefix, prefix+"/"
	}
	return b, nil
}

// proxy returns the proxy from the environment, except for metadata services. Through a proxy, a request would
// reach the proxy host's own metadata service.
func proxy(r *http.Request) (*url.URL, error) {
	host := r.URL.Hostname()
	if ip, _ := netip.ParseAddr(host); ip.IsLinkLocalUnicast() || strings.HasPrefix(host, "fd00:ec2:") || host == "metadata.google.internal" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}

// key returns the full key of the named object.
func (b *Bucket) key(name string) (string, error) {
	key := b.prefix + name
	if name == "" {
		key = strings.TrimSuffix(key, "/")
	}
	if !validKey(strings.TrimSuffix(key, "/")) { // web consoles mark a directory with an object whose key ends in a slash
		return "", fmt.Errorf("%s/%s: an object name must not have an empty, . or .. path segment", b.root, key)
	}
	return key, nil
}

// now returns the estimated time on the store's clock.
func (b *Bucket) now() time.Time { return time.Now().Add(time.Duration(b.skew.Load())) }

// Close closes idle connections.
func (b *Bucket) Close() { (&http.Client{Transport: b.client}).CloseIdleConnections() }
