package store

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// imitated opens a bucket whose requests go to a handler. Nothing is dialled.
func imitated(t *testing.T, address string, h http.HandlerFunc, variables ...string) *Bucket {
	env := keys.With("AWS_ENDPOINT_URL", "http://store.invalid", "AZURE_STORAGE_ACCOUNT", "tests").With(variables...)
	b := openOver(t, wireTo(h), address, env)
	b.policy = hasty
	return b
}

func s3Error(w http.ResponseWriter, r *http.Request, status int, code, message string) {
	w.WriteHeader(status)
	if r.Method != http.MethodHead {
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
	}
}

func written(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Ceph matches If-Match only without the quotes that it sends.
func TestETagsWithoutQuotes(t *testing.T) {
	version, puts := 1, 0
	b := imitated(t, "s3://abc", func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			puts++
			if r.Header.Get("If-Match") != strconv.Itoa(version) {
				s3Error(w, r, 412, "PreconditionFailed", "")
				return
			}
			version++
		}
		w.Header().Set("Etag", fmt.Sprintf(`"%d"`, version))
	})
	check(t, b.Replace(t.Context(), "m", `"1"`, body("a")))
	check(t, b.Replace(t.Context(), "m", `"2"`, body("b")))
	if err := b.Replace(t.Context(), "m", `"2"`, body("c")); !errors.Is(err, ErrChanged) || version != 3 || puts != 4 {
		t.Errorf("%v at version %d after %d PUTs, want ErrChanged at 3 after 4", err, version, puts)
	}
}

func TestTheBucketInTheHostsName(t *testing.T) {
	config := written(t, "[profile other]\ns3 =\n  addressing_style = path\n[default]\nservices = own # comment\ns3 =\n  addressing_style = virtual\n[services own]\ns3 =\n  endpoint_url = http://store.invalid\n")
	for _, c := range []struct {
		variables []string
		refusals  int
		says      string
	}{
		{nil, 2, "<nil>"}, // a HEAD, and the GET that explains it
		{[]string{"AWS_S3_ADDRESSING_STYLE", "virtual"}, 0, "<nil>"},
		{[]string{"AWS_CONFIG_FILE", config, "AWS_ENDPOINT_URL", ""}, 0, "<nil>"},
		{[]string{"AWS_S3_ADDRESSING_STYLE", "path"}, 2, "set AWS_S3_ADDRESSING_STYLE=virtual"},
	} {
		refusals := 0
		b := imitated(t, "s3://abc", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.String() != "http://abc.store.invalid/x" {
				refusals++
				s3Error(w, r, 400, "PathStyleRequestNotAllowed", "")
			}
		}, c.variables...)
		if _, _, err := b.Stat(t.Context(), "x"); !strings.Contains(fmt.Sprint(err), c.says) || refusals != c.refusals {
			t.Errorf("%q: %v after %d refusals, want %s after %d", c.variables, err, refusals, c.says, c.refusals)
		}
	}
}

// A store that knows no x-amz-checksum gets MD5, and keeps its condition.
func TestAStoreWithoutChecksumHeaders(t *testing.T) {
	for _, status := range []int{400, 501} {
		var got http.Header
		b := imitated(t, "s3://abc", func(w http.ResponseWriter, r *http.Request) {
			if got = r.Header; got.Get("X-Amz-Checksum-Sha256") != "" {
				s3Error(w, r, status, "Unsupported", "header x-amz-checksum-sha256")
			}
		})
		check(t, b.Replace(t.Context(), "m", "", body("abc")))
		if got.Get("Content-Md5") != "kAFQmDzST7DWlj99KOF/cg==" || got.Get("If-None-Match") != "*" {
			t.Errorf("after %d: %v", status, got)
		}
	}
}

// slowDisk takes a second for each read.
type slowDisk struct{}

func (slowDisk) ReadAt(p []byte, _ int64) (int, error) {
	<-time.After(time.Second)
	return len(p), nil
}

// The time that an MD5 takes is not the store's silence.
func TestHashingIsNotIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := imitated(t, "s3://abc", func(http.ResponseWriter, *http.Request) {}, "AWS_REQUEST_CHECKSUM_CALCULATION", "when_required")
		b.policy = defaultPolicy
		check(t, b.put(t.Context(), "x", content{from: slowDisk{}, bytes: 4 << 20}, nil))
	})
}

func TestAClockThatIsOff(t *testing.T) {
	for _, off := range []time.Duration{time.Hour, -time.Hour} {
		for _, address := range []string{"s3://abc", "az://abc"} {
			b := imitated(t, address, func(w http.ResponseWriter, r *http.Request) {
				now := time.Now().Add(off)
				signed, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
				if err != nil {
					signed, _ = http.ParseTime(r.Header.Get("X-Ms-Date"))
				}
				w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
				if now.Sub(signed).Abs() > 15*time.Minute {
					w.WriteHeader(http.StatusForbidden)
				}
			})
			if _, _, err := b.Stat(t.Context(), "x"); err != nil {
				t.Errorf("%s, %v off: %v", address, off, err)
			}
		}
	}
}

func TestSettingsInRequests(t *testing.T) {
	for _, c := range [][5]string{
		{"s3://abc", "AWS_REQUEST_PAYER", "requester", "X-Amz-Request-Payer", "requester"},
		{"s3://abc", "AWS_SERVER_SIDE_ENCRYPTION", "AES256", "X-Amz-Server-Side-Encryption", "AES256"},
		{"s3://abc", "AWS_SSE_KMS_KEY_ID", "mine", "X-Amz-Server-Side-Encryption", "aws:kms"},
		{"s3://abc", "AWS_SSE_KMS_KEY_ID", "mine", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", "mine"},
		{"s3://abc", "AWS_REQUEST_CHECKSUM_CALCULATION", "when_required", "X-Amz-Checksum-Sha256", ""},
		{"s3://abc--usw2-az1--x-s3", "AWS_REGION", "us-west-2", "Authorization", "/us-west-2/s3express/"},
		{"s3://abc", "AWS_NO_SIGN_REQUEST", "true", "Authorization", ""},
		{"gs://abc", "GS_NO_SIGN_REQUEST", "true", "Authorization", ""},
		{"az://abc", "AZURE_NO_SIGN_REQUEST", "true", "Authorization", ""},
		{"gs://abc", "CLOUDSDK_BILLING_QUOTA_PROJECT", "mine", "userProject", "mine"},
	} {
		got := "no request"
		b := imitated(t, c[0], func(w http.ResponseWriter, r *http.Request) {
			got = r.Header.Get(c[3]) + r.URL.Query().Get(c[3])
			w.WriteHeader(http.StatusForbidden)
		}, c[1], c[2])
		if err := b.Put(t.Context(), "x", body("y")); !strings.Contains(got, c[4]) || c[4] == "" && got != "" {
			t.Errorf("%s with %s=%s: %s is %q, want %q (%v)", c[0], c[1], c[2], c[3], got, c[4], err)
		}
	}
}

func TestAPrivateAuthority(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Etag", "1") }))
	defer server.Close()
	bundle := written(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	_, _, err := open(t, "s3://abc", keys.With("AWS_ENDPOINT_URL", server.URL, "AWS_CA_BUNDLE", bundle).Lookup).Stat(t.Context(), "x")
	check(t, err)
}

func TestEncodedNames(t *testing.T) {
	const date = "<Properties><Last-Modified>Mon, 01 Jan 2024 00:00:00 GMT</Last-Modified></Properties>"
	for _, c := range [][3]string{
		{"s3://abc", "<L><EncodingType>url</EncodingType><Contents><Key>a%01+b%2B</Key></Contents></L>", "a\x01 b+"},
		{"s3://abc", "<L><Contents><Key>a%01+b</Key></Contents></L>", "a%01+b"},
		{"az://abc", `<EnumerationResults><Blobs><Blob><Name Encoded="true">a%01+b</Name>` + date + "</Blob></Blobs></EnumerationResults>", "a\x01+b"},
	} {
		b := imitated(t, c[0], func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("list-type") != "" && r.FormValue("encoding-type") != "url" {
				t.Error("names were not asked for in URL encoding")
			}
			fmt.Fprint(w, c[1])
		})
		if got := names(t, b); !slices.Equal(got, c[2:]) {
			t.Errorf("%s: %q, want %q", c[1], got, c[2])
		}
	}
}

// imageNet lists 1,300 pages of 1,000 objects.
type imageNet struct{ protocol }

func (imageNet) page(_ context.Context, _ string, _ bool, token string) (objects []Object, next string, err error) {
	page, _ := strconv.Atoi(token)
	for i := range 1000 {
		objects = append(objects, Object{Name: strconv.Itoa(1e7 + 1000*page + i)})
	}
	page++
	if page < 1300 {
		next = strconv.Itoa(page)
	}
	return objects, next, nil
}

func TestALongList(t *testing.T) {
	testsize.Long(t)
	if all, err := (&Bucket{protocol: imageNet{}}).List(t.Context()); len(all) != 1_300_000 {
		t.Errorf("%d objects, %v", len(all), err)
	}
}

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text) // a buffer takes all
	_ = w.Close()
	return out.String()
}

// Each first response breaks off in the middle.
func TestContentEncodings(t *testing.T) {
	rows := strings.Repeat("a,b\n1,2\n", 100)
	packed := gzipped(rows)
	sum := newCRC32C()
	sum.Write([]byte(packed))
	google := http.Header{"X-Goog-Stored-Content-Encoding": {"gzip"}, "X-Goog-Hash": {"crc32c=" + base64.StdEncoding.EncodeToString(sum.Sum(nil))}}
	for _, c := range []struct {
		name, encoding, sent, want string
		header                     http.Header
		noRanges, noLength         bool
	}{
		{name: "rows.csv", encoding: "gzip", sent: packed, want: rows, header: google},
		{name: "no ranges", encoding: "gzip", sent: packed, want: rows, header: google, noRanges: true},
		{name: "transcoded", sent: rows, want: rows, header: google, noRanges: true, noLength: true},
		{name: "rows.csv.gz", encoding: "gzip", sent: packed, want: packed},
		{name: "twice.csv.gz", encoding: "gzip", sent: gzipped(packed), want: packed},
		{name: "chunked", encoding: "aws-chunked, GZIP", sent: packed, want: rows},
		{name: "composite", encoding: "UTF-8", sent: rows, want: rows, header: http.Header{"X-Amz-Checksum-Crc32": {"AAAAAA==-2"}}},
		{name: "check value", sent: "123456789", want: "123456789", header: http.Header{"X-Amz-Checksum-Crc64nvme": {"rosUhgp5mIg="}}},
		{name: "_SUCCESS", encoding: "gzip"},
		{name: "brotli", encoding: "br", sent: rows, want: "brotli has Content-Encoding br, which gorun can't decode: upload it uncompressed, or with gzip"},
	} {
		requests := 0
		b := openOver(t, func(r *http.Request) (*http.Response, error) {
			resp, sent := &http.Response{StatusCode: 200, Header: http.Header{"Content-Encoding": {c.encoding}}}, c.sent
			for name, values := range c.header {
				resp.Header[name] = values
			}
			var from int
			if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &from); err == nil && !c.noRanges {
				resp.StatusCode, sent = http.StatusPartialContent, sent[from:]
			}
			resp.ContentLength = int64(len(sent))
			if c.noLength {
				resp.ContentLength, resp.TransferEncoding = -1, []string{"chunked"}
			}
			resp.Body = io.NopCloser(strings.NewReader(sent))
			requests++
			if requests == 1 {
				resp.Body = io.NopCloser(io.MultiReader(strings.NewReader(sent[:len(sent)/2]), iotest.ErrReader(io.ErrUnexpectedEOF)))
			}
			return resp, nil
		}, "gs://abc", storetest.Nowhere().With("GS_NO_SIGN_REQUEST", "true"))
		file := filepath.Join(t.TempDir(), "file")
		err := b.Download(t.Context(), c.name, file)
		got, _ := os.ReadFile(file)
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != c.want {
			t.Errorf("%s: %.100q, want %.100q", c.name, got, c.want)
		}
	}
}
