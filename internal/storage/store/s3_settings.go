package store

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// s3Settings holds the configuration derived from the environment, the profile and the bucket name.
type s3Settings struct {
	endpoint      string // "" for the default AWS endpoint
	zone          string // of a directory bucket, NAME--ZONE--x-s3; "" for other buckets
	mayBeVirtual  bool   // virtual-hosted addressing is allowed
	requesterPays bool
	encryption    map[string]string // headers for a new object
}

func openS3(b *Bucket, h credentials.Host, name string) (_ protocol, _ *credentials.Source, err error) {
	s, profile := &s3{Bucket: b, name: name}, h.AWSSettings()
	if s.endpoint, err = h.AWSEndpoint("s3"); err != nil {
		return nil, nil, err
	}
	region := cmp.Or(h.Variable("AWS_REGION", "AWS_DEFAULT_REGION"), profile["region"])
	if parts := strings.Split(name, "--"); len(parts) > 2 && parts[len(parts)-1] == "x-s3" {
		s.zone = parts[len(parts)-2]
		if region == "" {
			return nil, nil, errors.New("a directory bucket needs its region: set AWS_REGION")
		}
	}
	if region = cmp.Or(region, "us-east-1"); s.endpoint == "" && !plain(region, "-") {
		return nil, nil, fmt.Errorf("AWS_REGION=%s: want a region such as eu-west-1", region)
	}
	s.region.Store(&region)
	s.md5Only.Store(strings.EqualFold(cmp.Or(h.Variable("AWS_REQUEST_CHECKSUM_CALCULATION"), profile["request_checksum_calculation"]), "when_required"))
	err = cmp.Or(
		s.setAddressing(cmp.Or(h.Variable("AWS_S3_ADDRESSING_STYLE"), profile["s3.addressing_style"], "auto")),
		s.setHeaders(h),
		trust(h.Transport, cmp.Or(h.Variable("AWS_CA_BUNDLE"), profile["ca_bundle"])),
	)
	if err != nil {
		return nil, nil, err
	}
	source, err := credentials.AWS(h, region)
	return s, source, err
}

// setAddressing chooses between virtual-hosted and path-style addressing.
func (s *s3) setAddressing(style string) error {
	u, _ := url.Parse(s.endpoint) // it was checked
	named := net.ParseIP(u.Hostname()) == nil
	switch strings.ToLower(style) {
	case "auto":
		s.mayBeVirtual = named
		s.virtual.Store(s.endpoint == "" && !strings.Contains(s.name, ".")) // certificates for *.s3 don't cover dots
	case "virtual": // like the AWS tools, fall back to path style where a host name can't work
		s.mayBeVirtual = named
		s.virtual.Store(named && (s.endpoint != "" || !strings.Contains(s.name, ".")))
	case "path":
	default:
		return fmt.Errorf("the addressing style %q (AWS_S3_ADDRESSING_STYLE, or addressing_style in the profile): want auto, virtual or path", style)
	}
	return nil
}

// setHeaders reads the settings for requester-pays buckets and server-side encryption.
func (s *s3) setHeaders(h credentials.Host) error {
	payer := h.Variable("AWS_REQUEST_PAYER")
	if s.requesterPays = strings.EqualFold(payer, "requester"); !s.requesterPays {
		var err error
		if s.requesterPays, err = h.Flag("AWS_REQUEST_PAYER"); err != nil {
			return fmt.Errorf("AWS_REQUEST_PAYER=%s: want requester", payer)
		}
	}
	method, key := h.Variable("AWS_SERVER_SIDE_ENCRYPTION"), h.Variable("AWS_SSE_KMS_KEY_ID")
	if key != "" {
		method = cmp.Or(method, "aws:kms")
	}
	switch {
	case method == "":
		return nil
	case !slices.Contains([]string{"AES256", "aws:kms", "aws:kms:dsse"}, method):
		return fmt.Errorf("AWS_SERVER_SIDE_ENCRYPTION=%s: want AES256, aws:kms or aws:kms:dsse", method)
	case method == "AES256" && key != "":
		return errors.New("AWS_SSE_KMS_KEY_ID needs AWS_SERVER_SIDE_ENCRYPTION=aws:kms, not AES256")
	}
	s.encryption = map[string]string{"X-Amz-Server-Side-Encryption": method}
	if key != "" {
		s.encryption["X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"] = key
	}
	return nil
}

// trust makes a transport trust the certificate authorities in a file, in addition to the system's.
func trust(transport http.RoundTripper, file string) error {
	t, ok := transport.(*http.Transport)
	if file == "" || !ok {
		return nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return fmt.Errorf("AWS_CA_BUNDLE or the profile's ca_bundle: %v", err) // not wrapped: fs.ErrNotExist would mean a missing object
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(text) {
		return fmt.Errorf("AWS_CA_BUNDLE or the profile's ca_bundle: %s contains no PEM certificate", file)
	}
	t.TLSClientConfig = &tls.Config{RootCAs: roots}
	return nil
}
