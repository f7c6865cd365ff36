// Package store is a small client of object stores: Amazon S3 and those that speak its protocol,
// Google Cloud Storage, and Azure Blob Storage. Every request is bounded in time and tried again
// where that may help. A dialect says only how one store spells a request and its answer.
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

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store/credentials"
)

// Bucket is the objects of a bucket whose keys begin with a prefix; names are keys without it.
// The name "" is the object whose key is the prefix itself. Several goroutines may use a Bucket.
type Bucket struct {
	Address string // such as s3://bucket/prefix, without a slash at its end

	root    string // Address without the prefix
	prefix  string // with a slash at its end, unless it is empty
	kind    kind
	dialect dialect
	source  *credentials.Source
	client  http.RoundTripper // follows no redirect, which would take credentials elsewhere
	policy  policy
	skew    atomic.Int64 // nanoseconds by which the store's clock is ahead of this machine's
}

// dialect is a store's protocol.
type dialect interface {
	spelling
	// put stores an object, where was is nil or its version; "" is the version of no object.
	put(ctx context.Context, key string, c content, was *string) error
	stat(ctx context.Context, key string) (bytes int64, version string, err error)
	// page gives a part of a list, with whole keys as names. token is "" for the first, next after the last.
	// A shallow list has each folder as one entry, whose name ends with a slash.
	page(ctx context.Context, prefix string, shallow bool, token string) (objects []Object, next string, err error)
}

// spelling is how a store wants one request, and how it refuses it.
type spelling interface {
	url(q request) string
	sign(r *http.Request, q request, s credentials.Secret) error
	fault(resp *http.Response, text []byte) fault
}

// policy bounds a request.
type policy struct {
	tries int           // in all
	pause time.Duration // after the first; doubled with each
	most  time.Duration // that a pause grows to
	idle  time.Duration // without a byte sent or received, until a try has failed
	part  int64         // bytes, where an object is sent in parts
	page  int           // objects in a part of a list
}

var patient = policy{tries: 6, pause: 200 * time.Millisecond, most: 5 * time.Second, idle: 20 * time.Second, part: 32 << 20, page: 1000}

// Open reads an address and, by lookup, the variables that say where the store is and whose
// requests they are. It sends nothing.
func Open(address string, lookup func(name string) (string, bool)) (*Bucket, error) {
	// HTTP/1.1, because parts travel faster on a connection each, and a retry never meets a dead one.
	transport := &http.Transport{
		Proxy: proxy, DialContext: (&net.Dialer{}).DialContext, DisableCompression: true,
		MaxIdleConnsPerHost: 2 * partsAtOnce, IdleConnTimeout: time.Minute, ExpectContinueTimeout: time.Second,
	}
	return openOn(address, credentials.Host{Lookup: lookup, Firmware: "/sys/class/dmi/id", Transport: transport})
}

// KeepCredentials returns a context for a caller that opens a bucket again and again, with the same
// variables. Requests in that context reuse credentials until they expire, their files change or
// the store refuses them.
func KeepCredentials(ctx context.Context) context.Context { return credentials.WithCache(ctx) }

func openOn(address string, h credentials.Host) (*Bucket, error) {
	k, name, prefix, err := parse(address)
	b := &Bucket{root: k.scheme + name, kind: k, client: h.Transport, policy: patient}
	if err == nil {
		b.dialect, b.source, err = k.open(b, h, name)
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

// proxy is the environment's, but for metadata services: through a proxy they would be the proxy's own.
func proxy(r *http.Request) (*url.URL, error) {
	host := r.URL.Hostname()
	if ip, _ := netip.ParseAddr(host); ip.IsLinkLocalUnicast() || strings.HasPrefix(host, "fd00:ec2:") || host == "metadata.google.internal" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}

// key is that of the object with this name.
func (b *Bucket) key(name string) (string, error) {
	key := b.prefix + name
	if name == "" {
		key = strings.TrimSuffix(key, "/")
	}
	if !validKey(strings.TrimSuffix(key, "/")) { // consoles mark a folder by an object that ends so
		return "", fmt.Errorf("%s/%s: an object's name has no empty or dotted part", b.root, key)
	}
	return key, nil
}

// now is the time on the store's clock, as far as that is known.
func (b *Bucket) now() time.Time { return time.Now().Add(time.Duration(b.skew.Load())) }

// Close lets go of idle connections.
func (b *Bucket) Close() { (&http.Client{Transport: b.client}).CloseIdleConnections() }
