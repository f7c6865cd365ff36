package store

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
)

var keys = storetest.Nowhere().With("AWS_ACCESS_KEY_ID", "k", "AWS_SECRET_ACCESS_KEY", "s", "CLOUDSDK_AUTH_ACCESS_TOKEN", "t", "AZURE_STORAGE_KEY", "a2V5")

// The URLs are only spelled: nothing is sent.
func TestTheCloudsOwnAddresses(t *testing.T) {
	for _, c := range [][4]string{
		{"s3://abc", "AWS_REGION", "eu-west-3", "https://abc.s3.eu-west-3.amazonaws.com/x/y"},
		{"s3://a.bc", "AWS_DEFAULT_REGION", "eu-west-3", "https://s3.eu-west-3.amazonaws.com/a.bc/x/y"},
		{"s3://abc", "AWS_REGION", "cn-north-1", "https://abc.s3.cn-north-1.amazonaws.com.cn/x/y"},
		{"s3://abc", "AWS_REGION", "cn-northwest-1", "https://abc.s3.cn-northwest-1.amazonaws.com.cn/x/y"},
		{"s3://abc", "AWS_REGION", "eusc-de-east-1", "https://abc.s3.eusc-de-east-1.amazonaws.eu/x/y"},
		{"s3://abc", "AWS_REGION", "us-gov-west-1", "https://abc.s3.us-gov-west-1.amazonaws.com/x/y"},
		{"s3://abc", "AWS_REGION", "us-iso-east-1", "https://abc.s3.us-iso-east-1.c2s.ic.gov/x/y"},
		{"s3://abc", "AWS_REGION", "us-isob-east-1", "https://abc.s3.us-isob-east-1.sc2s.sgov.gov/x/y"},
		{"s3://abc", "AWS_REGION", "us-isof-south-1", "https://abc.s3.us-isof-south-1.csp.hci.ic.gov/x/y"},
		{"s3://abc", "AWS_REGION", "eu-isoe-west-1", "https://abc.s3.eu-isoe-west-1.cloud.adc-e.uk/x/y"},
		{"s3://abc", "AWS_S3_ADDRESSING_STYLE", "path", "https://s3.us-east-1.amazonaws.com/abc/x/y"},
		{"s3://abc--usw2-az1--x-s3", "AWS_REGION", "us-west-2", "https://abc--usw2-az1--x-s3.s3express-usw2-az1.us-west-2.amazonaws.com/x/y"},
		{"gs://a_bc", "", "", "https://storage.googleapis.com/storage/v1/b/a_bc/o/x%2Fy"},
		{"gs://abc", "STORAGE_EMULATOR_HOST", "localhost:4443", "http://localhost:4443/storage/v1/b/abc/o/x%2Fy"},
		{"az://abc", "AZURE_STORAGE_ACCOUNT", "mine", "https://mine.blob.core.windows.net/abc/x/y"},
		{"az://abc@ours", "", "", "https://ours.blob.core.windows.net/abc/x/y"},
		{"az://abc", "AZURE_STORAGE_CONNECTION_STRING", "AccountName=mine;EndpointSuffix=core.chinacloudapi.cn", "https://mine.blob.core.chinacloudapi.cn/abc/x/y"},
	} {
		if got := open(t, c[0], keys.With(c[1], c[2]).Lookup).protocol.url(request{key: "x/y"}); got != c[3] {
			t.Errorf("%s with %s=%s is at %s, want %s", c[0], c[1], c[2], got, c[3])
		}
	}
}

func TestWrongAddresses(t *testing.T) {
	for _, c := range [][4]string{
		{"s3://B/x", "", "", "want s3://BUCKET/PREFIX"},
		{"gs://", "", "", "want gs://BUCKET/PREFIX"},
		{"az://abc@", "", "", "want az://CONTAINER/PREFIX or"},
		{"az://abc@a@b", "", "", "want a storage account name"},
		{"az://abc/x", "", "", "set AZURE_STORAGE_ACCOUNT"},
		{"az://abc/x?sv=1&sig=hidden", "", "", "put it in AZURE_STORAGE_SAS_TOKEN"},
		{"s3://id:hidden/x@abc/x", "", "", "want s3://BUCKET/PREFIX"},
		{"s3://abc/../x", "", "", ". or .. path segment"},
		{"gs://abc/a//x", "", "", "empty"},
		{"s3://abc", "AWS_REGION", "a/b", "AWS_REGION=a/b: want a region"},
		{"s3://abc", "AWS_S3_ADDRESSING_STYLE", "host", "want auto, virtual or path"},
		{"s3://abc", "AWS_SERVER_SIDE_ENCRYPTION", "yes", "want AES256"},
		{"s3://abc", "AWS_REQUEST_PAYER", "me", "want requester"},
		{"s3://abc", "AWS_CA_BUNDLE", "/no/bundle", "/no/bundle: no such file"},
		{"s3://abc--usw2-az1--x-s3", "", "", "set AWS_REGION"},
		{"s3://abc", "AWS_ENDPOINT_URL", "ftp://x", "AWS_ENDPOINT_URL=ftp://x: want http"},
		{"az://abc@mine", "AZURE_STORAGE_SERVICE_ENDPOINT", "https://x/?sig=hidden", "AZURE_STORAGE_SERVICE_ENDPOINT: want http"},
	} {
		_, err := Open(c[0], keys.With(c[1], c[2]).Lookup)
		if said := fmt.Sprint(err); !strings.Contains(said, c[3]) || strings.Contains(said, "hidden") {
			t.Errorf("%s: %v, want %s", c[0], err, c[3])
		}
	}
}

// Another host gets no secret that it doesn't need, and keeps its own container's role.
func TestVariables(t *testing.T) {
	got := Variables("s3://abc", "folder")
	if !slices.Contains(got, "AWS_SECRET_ACCESS_KEY") || slices.Contains(got, "AZURE_STORAGE_KEY") || slices.Contains(got, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
		t.Errorf("for S3: %v", got)
	}
	if all := Variables(); !slices.Contains(all, "AZURE_STORAGE_KEY") || len(Variables("folder")) > 0 {
		t.Errorf("for all: %v; for a folder: %v", all, Variables("folder"))
	}
}

// FuzzOpen: the address of a bucket opens as itself.
func FuzzOpen(f *testing.F) {
	for _, s := range []string{"s3://abc/x/", "gs://a_b//", "az://abc@mine/a b", "az://@", "s3://a:b@c?d"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, address string) {
		if b, err := Open(address, keys.Lookup); err == nil {
			open(t, b.Address, keys.Lookup)
		}
	})
}
