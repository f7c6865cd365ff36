package store

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// s3 implements the Amazon S3 protocol. Versions are ETags, and the signature covers a SHA-256 of the body.
type s3 struct {
	*Bucket
	s3Settings
	name string

	// Settings that are adjusted after the store has refused a request.
	region   atomic.Pointer[string] // of the bucket
	virtual  atomic.Bool            // virtual-hosted addressing: the bucket is part of the host name
	md5Only  atomic.Bool            // the store does not support x-amz-checksum headers
	bareETag atomic.Bool            // If-Match must have no quotes
}

func (s *s3) url(q request) string {
	path := "/"
	if q.verb != listing {
		path += escape(q.key, true)
	}
	region, service := *s.region.Load(), "s3"
	if s.zone != "" {
		service = "s3express-" + s.zone
	}
	endpoint := cmp.Or(s.endpoint, "https://"+service+"."+region+"."+domain(region))
	if s.virtual.Load() {
		return strings.Replace(endpoint, "://", "://"+s.name+".", 1) + path
	}
	return endpoint + "/" + s.name + path
}

func (s *s3) sign(r *http.Request, q request, secret credentials.Secret) error {
	if err := s.addChecksum(r, q); err != nil || secret.ID == "" {
		return err
	}
	if s.requesterPays {
		r.Header.Set("X-Amz-Request-Payer", "requester")
	}
	sum, service := sha256.Sum256(nil), "s3"
	copy(sum[:], q.body.sha256)
	if s.zone != "" {
		service = "s3express"
	}
	signer{key: secret.ID, secret: secret.Key, token: secret.Token, region: *s.region.Load(), service: service}.sign(r, sum, s.now())
	return nil
}

// addChecksum adds the checksum header that buckets with Object Lock require on uploads, and requests the checksum
// for downloads. A whole object uses its existing SHA-256. A part uses MD5, which every store accepts without prior
// negotiation. Directory buckets support neither MD5 nor Object Lock.
func (s *s3) addChecksum(r *http.Request, q request) error {
	md5Only, part := s.md5Only.Load(), q.query.Has("partNumber")
	switch {
	case q.verb == reading && !md5Only && r.Header.Get("Range") == "":
		r.Header.Set("X-Amz-Checksum-Mode", "ENABLED")
	case q.method != http.MethodPut:
	case !md5Only && !part:
		r.Header.Set("X-Amz-Sdk-Checksum-Algorithm", "SHA256")
		r.Header.Set("X-Amz-Checksum-Sha256", base64.StdEncoding.EncodeToString(q.body.sha256))
	case s.zone == "":
		sum, err := q.body.digest(r.Context(), md5.New())
		if err != nil {
			return err
		}
		r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum))
	}
	return nil
}

// pathStyleRefusals lists the error codes with which CoreWeave, Alibaba, Tencent and Huawei demand virtual-hosted
// addressing.
var pathStyleRefusals = []string{"PathStyleRequestNotAllowed", "SecondLevelDomainForbidden", "PathStyleDomainForbidden", "VirtualHostDomainRequired"}

var s3Causes = map[string]cause{
	"NoSuchKey": missing, "ExpiredToken": expired, "TokenRefreshRequired": expired,
	"InvalidAccessKeyId": unauthenticated, "SignatureDoesNotMatch": unauthenticated, "InvalidToken": unauthenticated, "XAdminUserNotFound": unauthenticated,
	"RequestTimeout": transient, "SlowDown": transient, "XAmzContentSHA256Mismatch": transient, "BadDigest": transient, "IncompleteBody": transient,
	"RequestTimeTooSkewed": other, "InvalidObjectState": other,
	"NoSuchUpload": changed, // an attempt whose response was lost may have completed the upload
}

func (s *s3) fault(resp *http.Response, text []byte) fault {
	var parsed struct{ Code, Message, Region string }
	_ = xml.Unmarshal(text, &parsed) // the body may be empty or not XML; then the status suffices
	f := fault{byStatus(resp.StatusCode), parsed.Code, parsed.Message}
	status, region := resp.StatusCode, cmp.Or(resp.Header.Get("X-Amz-Bucket-Region"), parsed.Region)
	signedFor := strings.Contains(resp.Request.Header.Get("Authorization"), "/"+region+"/s3")
	signedFor = signedFor || resp.Request.Header.Get("Authorization") == "" && strings.Contains(resp.Request.URL.Host, "."+region+".")
	sentChecksum := resp.Request.Header.Get("X-Amz-Checksum-Sha256")+resp.Request.Header.Get("X-Amz-Checksum-Mode") != ""
	message := strings.ToLower(parsed.Code + " " + parsed.Message)
	aboutChecksum := strings.Contains(message, "checksum") || strings.Contains(message, "md5")
	switch cause, known := s3Causes[parsed.Code]; {
	case region != "" && !signedFor && plain(region, "-") && (status/100 == 3 || status == http.StatusBadRequest):
		s.region.Store(&region)
		f.cause, f.message = adapted, "the bucket is in "+region+": set AWS_REGION"
	case slices.Contains(pathStyleRefusals, parsed.Code):
		f.cause, f.message = other, "the store requires virtual-hosted addressing: set AWS_S3_ADDRESSING_STYLE=virtual, and use a host name in the endpoint"
		if s.mayBeVirtual {
			s.virtual.Store(true)
			f.cause = adapted
		}
	case known:
		f.cause = cause
	case sentChecksum && (status == http.StatusNotImplemented || status == http.StatusBadRequest && aboutChecksum):
		s.md5Only.Store(true)
		f.cause = adapted
	case status == http.StatusConflict:
		f.cause = transient
	case parsed.Code != "":
	case status == http.StatusNotFound:
		f.cause = missing
	case resp.Request.Method == http.MethodHead && (status == http.StatusBadRequest || status == http.StatusForbidden):
		f.cause = unexplained
	}
	return f
}

// stat returns an object's size and version. It retries a rejected HEAD request as a GET, whose error response
// includes the reason.
func (s *s3) stat(ctx context.Context, key string) (int64, string, error) {
	bytes, version, err := s.head(ctx, key)
	if r, ok := errors.AsType[*responseError](err); !ok || r.cause != unexplained {
		return bytes, version, err
	}
	resp, err := s.call(ctx, request{verb: statting, method: http.MethodGet, key: key})
	if err != nil {
		return 0, "", err
	}
	return resp.ContentLength, resp.Header.Get(s.kind.version), nil
}

// put uploads an object. It prefers a single request, which leaves nothing behind if the process is killed. It uses
// a multipart upload above 5 GiB, and for content that exceeds one part and has not been hashed yet.
func (s *s3) put(ctx context.Context, key string, c content, was *string) error {
	const mostAtOnce = 5 << 30
	if c.bytes > mostAtOnce || c.sha256 == nil && c.bytes > s.policy.part {
		return s.putParts(ctx, key, c, was)
	}
	return s.ifVersion(ctx, key, was, func(header map[string]string) error {
		maps.Copy(header, s.encryption)
		_, err := s.send(ctx, request{key: key, header: header, body: c})
		return err
	})
}

// ifVersion performs a conditional write. It calls write with HTTP headers that require the object's ETag to be
// *was. If *was is "", the object must not exist, and if was is nil, there is no condition. Ceph returns ETags in
// quotes, but matches If-Match only without them. A write that is rejected although the ETag is unchanged is
// therefore retried without quotes.
func (s *s3) ifVersion(ctx context.Context, key string, was *string, write func(header map[string]string) error) error {
	if was == nil || *was == "" {
		return write(conditional(map[string]string{}, was))
	}
	bare := strings.Trim(strings.TrimPrefix(*was, "W/"), `"`)
	if !s.bareETag.Load() {
		refused := write(map[string]string{"If-Match": *was})
		if !errors.Is(refused, ErrChanged) || bare == *was {
			return refused
		}
		if _, version, err := s.stat(ctx, key); err != nil || version != *was {
			return refused
		}
	}
	err := write(map[string]string{"If-Match": bare})
	if err == nil {
		s.bareETag.Store(true)
	}
	return err
}

// send uploads an object or a part, and returns its ETag.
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

// putParts performs a multipart upload.
func (s *s3) putParts(ctx context.Context, key string, c content, was *string) (err error) {
	var begun struct {
		XMLName xml.Name `xml:"InitiateMultipartUploadResult"`
		ID      string   `xml:"UploadId"`
	}
	q := request{verb: writing, method: http.MethodPost, key: key, query: url.Values{"uploads": {""}}, header: s.encryption}
	q.decode = func(text []byte) error { return xml.Unmarshal(text, &begun) }
	if _, err := s.call(ctx, q); err != nil {
		return err
	}
	q.query = url.Values{"uploadId": {begun.ID}}
	defer func() {
		if err != nil { // abort the upload, because leftover parts are billed
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
			defer cancel()
			_, _ = s.call(ctx, request{verb: removing, method: http.MethodDelete, key: key, query: q.query}) // err is more informative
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
	q.body = small(append(list, "</CompleteMultipartUpload>"...))
	q.decode = func(text []byte) error { // S3 sends the status before it knows the outcome
		var parsed struct{ Code, Message string }
		if err := xml.Unmarshal(text, &parsed); err != nil || parsed.Code == "" {
			return err
		}
		return errors.New(credentials.Line([]string{parsed.Code, parsed.Message}))
	}
	return s.ifVersion(ctx, key, was, func(header map[string]string) error {
		q.header = header
		_, err := s.call(ctx, q)
		return err
	})
}

func (s *s3) page(ctx context.Context, prefix string, shallow bool, token string) (objects []Object, next string, err error) {
	if s.zone != "" { // a directory bucket can list only whole directories
		prefix = prefix[:strings.LastIndex(prefix, "/")+1]
	}
	query := url.Values{"list-type": {"2"}, "encoding-type": {"url"}, "prefix": {prefix}, "max-keys": {strconv.Itoa(s.policy.page)}}
	if token != "" {
		query.Set("continuation-token", token)
	}
	if shallow {
		query.Set("delimiter", "/")
	}
	_, err = s.call(ctx, request{verb: listing, method: http.MethodGet, key: prefix, query: query, decode: func(text []byte) error {
		var parsed struct {
			Contents []struct {
				Key          string
				Size         int64
				LastModified time.Time
			}
			Folders               []string `xml:"CommonPrefixes>Prefix"`
			EncodingType          string
			IsTruncated           bool
			NextContinuationToken string
		}
		if err := xml.Unmarshal(text, &parsed); err != nil {
			return err
		}
		if parsed.IsTruncated && parsed.NextContinuationToken == "" {
			return errors.New("truncated listing without a continuation token")
		}
		objects = nil
		for _, c := range parsed.Contents {
			objects = append(objects, Object{c.Key, c.Size, c.LastModified})
		}
		for _, folder := range parsed.Folders {
			objects = append(objects, Object{Name: folder})
		}
		if parsed.EncodingType == "url" { // XML can't represent all names; not every store honors encoding-type
			for i := range objects {
				var err error
				if objects[i].Name, err = url.QueryUnescape(objects[i].Name); err != nil {
					return err
				}
			}
		}
		if parsed.IsTruncated {
			next = parsed.NextContinuationToken
		}
		return nil
	}})
	return objects, next, err
}
