package store

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/store/credentials"
)

// s3 is the protocol of Amazon S3. A version is an ETag; the signature covers a SHA-256 of the body.
type s3 struct {
	*Bucket
	name     string
	endpoint string                 // "" for Amazon's
	region   atomic.Pointer[string] // the environment's, until the store names the bucket's
}

func openS3(b *Bucket, h credentials.Host, name string) (dialect, *credentials.Source, error) {
	endpoint, err := h.Endpoint("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
	if err != nil {
		return nil, nil, err
	}
	region := cmp.Or(h.Variable("AWS_REGION", "AWS_DEFAULT_REGION"), "us-east-1")
	if endpoint == "" && !plain(region, "-") {
		return nil, nil, fmt.Errorf("AWS_REGION=%s: want a region such as eu-west-1", region)
	}
	s := &s3{Bucket: b, name: name, endpoint: endpoint}
	s.region.Store(&region)
	source, err := credentials.AWS(h, "https://sts."+region+"."+domain(region))
	return s, source, err
}

func (s *s3) url(q request) string {
	path := "/"
	if q.verb != listing {
		path += escape(q.key, true)
	}
	region := *s.region.Load()
	amazon := "s3." + region + "." + domain(region)
	if s.endpoint != "" || strings.Contains(s.name, ".") { // which certificates for *.s3 don't cover
		return cmp.Or(s.endpoint, "https://"+amazon) + "/" + s.name + path
	}
	return "https://" + s.name + "." + amazon + path
}

func (s *s3) sign(r *http.Request, q request, secret credentials.Secret) {
	sum := sha256.Sum256(nil)
	copy(sum[:], q.body.sha256)
	signer{key: secret.ID, secret: secret.Key, token: secret.Token, region: *s.region.Load()}.sign(r, sum, time.Now())
}

var s3Causes = map[string]cause{
	"NoSuchKey": missing, "ExpiredToken": expired, "TokenRefreshRequired": expired,
	"InvalidAccessKeyId": stranger, "SignatureDoesNotMatch": stranger, "InvalidToken": stranger, "XAdminUserNotFound": stranger,
	"RequestTimeout": passing, "SlowDown": passing, "XAmzContentSHA256Mismatch": passing, "BadDigest": passing, "IncompleteBody": passing,
	"RequestTimeTooSkewed": other, "InvalidObjectState": other,
	"NoSuchUpload": changed, // a try whose answer was lost may have completed it
}

func (s *s3) fault(resp *http.Response, text []byte) fault {
	var said struct{ Code, Message, Region string }
	_ = xml.Unmarshal(text, &said) // there may be no text, or another: the status says enough
	f := fault{byStatus(resp.StatusCode), said.Code, said.Message}
	status, region := resp.StatusCode, cmp.Or(resp.Header.Get("X-Amz-Bucket-Region"), said.Region)
	signedFor := strings.Contains(resp.Request.Header.Get("Authorization"), "/"+region+"/s3/")
	switch cause, known := s3Causes[said.Code]; {
	case region != "" && !signedFor && plain(region, "-") && (status/100 == 3 || status == http.StatusBadRequest):
		s.region.Store(&region)
		f.cause, f.message = moved, "the bucket is in "+region+": set AWS_REGION"
	case known:
		f.cause = cause
	case status == http.StatusConflict:
		f.cause = passing
	case said.Code != "":
	case status == http.StatusNotFound:
		f.cause = missing
	case resp.Request.Method == http.MethodHead && (status == http.StatusBadRequest || status == http.StatusForbidden):
		f.cause = unexplained
	}
	return f
}

func (s *s3) stat(ctx context.Context, key string) (int64, string, error) { return s.head(ctx, key) }

// put sends what is hashed already in one request, which leaves nothing behind if the process is killed.
func (s *s3) put(ctx context.Context, key string, c content, was *string) error {
	const mostAtOnce = 5 << 30
	if c.bytes > mostAtOnce || c.sha256 == nil && c.bytes > s.policy.part {
		return s.putParts(ctx, key, c, was)
	}
	_, err := s.send(ctx, request{key: key, header: conditional(map[string]string{}, was), body: c})
	return err
}

// send puts an object or a part of one, and returns its ETag.
func (s *s3) send(ctx context.Context, q request) (etag string, err error) {
	q.verb, q.method = writing, http.MethodPut
	if q.body.sha256 == nil {
		if q.body.sha256, err = q.body.digest(ctx, sha256.New()); err != nil {
			return "", err
		}
	}
	resp, err := s.call(ctx, q)
	if err != nil {
		return "", err
	}
	return resp.Header.Get("Etag"), nil
}

// putParts is a multipart upload.
func (s *s3) putParts(ctx context.Context, key string, c content, was *string) (err error) {
	var begun struct {
		XMLName xml.Name `xml:"InitiateMultipartUploadResult"`
		ID      string   `xml:"UploadId"`
	}
	q := request{verb: writing, method: http.MethodPost, key: key, query: url.Values{"uploads": {""}}}
	q.decode = func(text []byte) error { return xml.Unmarshal(text, &begun) }
	if _, err := s.call(ctx, q); err != nil {
		return err
	}
	q.query = url.Values{"uploadId": {begun.ID}}
	defer func() {
		if err != nil { // parts that stay are paid for
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
			defer cancel()
			_, _ = s.call(ctx, request{verb: removing, method: http.MethodDelete, key: key, query: q.query}) // err says more
		}
	}()
	const mostParts = 10_000
	etags, err := c.inParts(ctx, s.policy.part, mostParts, func(ctx context.Context, i int, part content) (string, error) {
		return s.send(ctx, request{key: key, query: url.Values{"uploadId": {begun.ID}, "partNumber": {strconv.Itoa(i + 1)}}, body: part})
	})
	if err != nil {
		return err
	}
	list := []byte(`<CompleteMultipartUpload xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`)
	for i, etag := range etags {
		list = fmt.Appendf(list, "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etag)
	}
	q.header, q.body = conditional(map[string]string{}, was), small(append(list, "</CompleteMultipartUpload>"...))
	q.decode = func(text []byte) error { // the status comes before the store knows
		var said struct{ Code, Message string }
		if err := xml.Unmarshal(text, &said); err != nil || said.Code == "" {
			return err
		}
		return errors.New(credentials.Line([]string{said.Code, said.Message}))
	}
	_, err = s.call(ctx, q)
	return err
}

func (s *s3) page(ctx context.Context, prefix, token string) (objects []Object, next string, err error) {
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}, "max-keys": {strconv.Itoa(s.policy.page)}}
	if token != "" {
		query.Set("continuation-token", token)
	}
	_, err = s.call(ctx, request{verb: listing, method: http.MethodGet, key: prefix, query: query, decode: func(text []byte) error {
		var said struct {
			Contents []struct {
				Key          string
				Size         int64
				LastModified time.Time
			}
			IsTruncated           bool
			NextContinuationToken string
		}
		if err := xml.Unmarshal(text, &said); err != nil {
			return err
		}
		if said.IsTruncated && said.NextContinuationToken == "" {
			return errors.New("a part of a list, and no way to the rest")
		}
		for _, c := range said.Contents {
			objects = append(objects, Object{c.Key, c.Size, c.LastModified})
		}
		if said.IsTruncated {
			next = said.NextContinuationToken
		}
		return nil
	}})
	return objects, next, err
}
