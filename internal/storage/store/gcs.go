package store

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// gcs implements the JSON API of Google Cloud Storage. Versions are object generations, and checksums are CRC32C.
// Google's S3-compatible API is unsuitable, because it ignores If-Match on writes.
type gcs struct {
	*Bucket
	name, endpoint string
	payer          string // project billed for requests; "" for the bucket's project
}

func openGCS(b *Bucket, h credentials.Host, name string) (protocol, *credentials.Source, error) {
	endpoint, err := h.Endpoint("STORAGE_EMULATOR_HOST", "CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE")
	if host := h.Variable("STORAGE_EMULATOR_HOST"); host != "" && plain(strings.ToLower(host), "-.:") {
		endpoint, err = "http://"+host, nil
	}
	if err != nil {
		return nil, nil, err
	}
	source, err := credentials.Google(h)
	endpoint = cmp.Or(strings.TrimSuffix(endpoint, "/storage/v1"), "https://storage.googleapis.com")
	return gcs{b, name, endpoint, h.Variable("CLOUDSDK_BILLING_QUOTA_PROJECT")}, source, err
}

func (g gcs) url(q request) string {
	objects := "/storage/v1/b/" + g.name + "/o"
	switch q.verb {
	case listing:
		return g.endpoint + objects
	case writing:
		return g.endpoint + "/upload" + objects
	}
	return g.endpoint + objects + "/" + escape(q.key, false)
}

func (g gcs) sign(r *http.Request, q request, s credentials.Secret) error {
	if q.verb == reading {
		r.URL.RawQuery = "alt=media"
		r.Header.Set("Accept-Encoding", "gzip") // otherwise GCS decompresses compressed objects, without a length or range support
	}
	if s.Token != "" {
		r.Header.Set("Authorization", "Bearer "+s.Token)
	}
	if g.payer != "" {
		r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&userProject="+escape(g.payer, false), "&")
	}
	return nil
}

func (g gcs) fault(resp *http.Response, text []byte) fault {
	var parsed struct{ Error struct{ Message string } }
	if json.Unmarshal(text, &parsed) != nil {
		parsed.Error.Message = string(text) // download errors are plain text
	}
	f := fault{cause: byStatus(resp.StatusCode), message: parsed.Error.Message}
	switch status := resp.StatusCode; {
	case status == http.StatusNotFound && !strings.Contains(f.message, "bucket does not exist"):
		f.cause = missing
	case status == http.StatusBadRequest && strings.Contains(f.message, "CRC32C"):
		f.cause = transient
	}
	return f
}

// A resource is an object's metadata in the JSON API of Google Cloud Storage.
type resource struct {
	Name       string
	Size       json.Number
	Generation json.Number
	CRC32C     string
	Updated    time.Time
}

func (r resource) bytes() int64 {
	n, _ := r.Size.Int64() // an empty object may have no size
	return n
}

func (g gcs) stat(ctx context.Context, key string) (int64, string, error) {
	var parsed resource
	_, err := g.call(ctx, request{verb: statting, method: http.MethodGet, key: key, decode: func(text []byte) error {
		if err := json.Unmarshal(text, &parsed); err != nil || parsed.Generation != "" {
			return err
		}
		return errors.New("an object without a generation")
	}})
	return parsed.bytes(), parsed.Generation.String(), err
}

func newCRC32C() hash.Hash { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) }

// put uploads an object in a single request, which GCS allows for objects of any size.
func (g gcs) put(ctx context.Context, key string, c content, was *string) error {
	digest, err := c.digest(ctx, newCRC32C())
	if err != nil {
		return err
	}
	sum := base64.StdEncoding.EncodeToString(digest)
	query := url.Values{"uploadType": {"media"}, "name": {key}}
	if was != nil {
		query.Set("ifGenerationMatch", cmp.Or(*was, "0"))
	}
	header := map[string]string{"Content-Type": "application/octet-stream", "X-Goog-Hash": "crc32c=" + sum}
	_, err = g.call(ctx, request{verb: writing, method: http.MethodPost, key: key, query: query, header: header, body: c, decode: func(text []byte) error {
		var parsed resource
		if err := json.Unmarshal(text, &parsed); err != nil || parsed.CRC32C == sum {
			return err
		}
		return fmt.Errorf("the stored data has CRC32C %.12q, not %q", parsed.CRC32C, sum)
	}})
	return err
}

func (g gcs) page(ctx context.Context, prefix string, shallow bool, token string) (objects []Object, next string, err error) {
	query := url.Values{"prefix": {prefix}, "maxResults": {strconv.Itoa(g.policy.page)}, "fields": {"kind,nextPageToken,prefixes,items(name,size,updated)"}}
	if token != "" {
		query.Set("pageToken", token)
	}
	if shallow {
		query.Set("delimiter", "/")
	}
	_, err = g.call(ctx, request{verb: listing, method: http.MethodGet, key: prefix, query: query, decode: func(text []byte) error {
		var parsed struct {
			Kind, NextPageToken string
			Items               []resource
			Prefixes            []string
		}
		if err := json.Unmarshal(text, &parsed); err != nil || parsed.Kind != "storage#objects" {
			return cmp.Or(err, errors.New("not an object listing"))
		}
		for _, r := range parsed.Items {
			objects = append(objects, Object{r.Name, r.bytes(), r.Updated})
		}
		for _, folder := range parsed.Prefixes {
			objects = append(objects, Object{Name: folder})
		}
		next = parsed.NextPageToken
		return nil
	}})
	return objects, next, err
}
