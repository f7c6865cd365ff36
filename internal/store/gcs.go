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

	"github.com/gorun-ml/gorun/internal/store/credentials"
)

// gcs is the JSON API of Google Cloud Storage. A version is a generation; the digest is CRC32C.
// Its imitation of S3 won't do, because that ignores If-Match on writes.
type gcs struct {
	*Bucket
	name, endpoint string
	payer          string // the project that pays for requests; "" for the bucket's
}

func openGCS(b *Bucket, h credentials.Host, name string) (dialect, *credentials.Source, error) {
	endpoint, err := h.Endpoint("STORAGE_EMULATOR_HOST", "CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE")
	if host := h.Variable("STORAGE_EMULATOR_HOST"); host != "" && plain(strings.ToLower(host), "-.:") {
		endpoint, err = "http://"+host, nil
	}
	if err != nil {
		return nil, nil, err
	}
	source, err := credentials.Google(h)
	return gcs{b, name, cmp.Or(strings.TrimSuffix(endpoint, "/storage/v1"), "https://storage.googleapis.com"), h.Variable("CLOUDSDK_BILLING_QUOTA_PROJECT")}, source, err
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
		r.Header.Set("Accept-Encoding", "gzip") // else it unpacks what was stored packed, without length or ranges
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
	var said struct{ Error struct{ Message string } }
	if json.Unmarshal(text, &said) != nil {
		said.Error.Message = string(text) // as it refuses a download
	}
	f := fault{cause: byStatus(resp.StatusCode), message: said.Error.Message}
	switch status := resp.StatusCode; {
	case status == http.StatusNotFound && !strings.Contains(f.message, "bucket does not exist"):
		f.cause = missing
	case status == http.StatusBadRequest && strings.Contains(f.message, "CRC32C"):
		f.cause = passing
	}
	return f
}

// resource is what the store says about an object.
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
	var said resource
	_, err := g.call(ctx, request{verb: looking, method: http.MethodGet, key: key, decode: func(text []byte) error {
		if err := json.Unmarshal(text, &said); err != nil || said.Generation != "" {
			return err
		}
		return errors.New("an object without a generation")
	}})
	return said.bytes(), said.Generation.String(), err
}

func newCRC32C() hash.Hash { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) }

// put sends one request, which may be as large as an object can be.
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
		var said resource
		if err := json.Unmarshal(text, &said); err != nil || said.CRC32C == sum {
			return err
		}
		return fmt.Errorf("it has stored bytes with the CRC32C %.12q, not %q", said.CRC32C, sum)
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
		var said struct {
			Kind, NextPageToken string
			Items               []resource
			Prefixes            []string
		}
		if err := json.Unmarshal(text, &said); err != nil || said.Kind != "storage#objects" {
			return cmp.Or(err, errors.New("no list of objects"))
		}
		for _, r := range said.Items {
			objects = append(objects, Object{r.Name, r.bytes(), r.Updated})
		}
		for _, folder := range said.Prefixes {
			objects = append(objects, Object{Name: folder})
		}
		next = said.NextPageToken
		return nil
	}})
	return objects, next, err
}
