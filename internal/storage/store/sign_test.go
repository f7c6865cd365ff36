package store

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// The examples of Amazon's own documentation of Signature Version 4.
func TestSignaturesOfTheDocumentation(t *testing.T) {
	s := signer{key: "AKIAIOSFODNN7EXAMPLE", secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", region: "us-east-1", service: "s3"}
	now := time.Date(2013, 5, 24, 0, 0, 0, 0, time.UTC)
	const host = "https://examplebucket.s3.amazonaws.com/"
	for _, x := range []struct {
		method, path, body, want string
		header                   map[string]string
	}{
		{"GET", "test.txt", "", "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41", map[string]string{"Range": "bytes=0-9"}},
		{"PUT", "test%24file.text", "Welcome to Amazon S3.", "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd", map[string]string{"Date": "Fri, 24 May 2013 00:00:00 GMT", "X-Amz-Storage-Class": "REDUCED_REDUNDANCY"}},
		{"GET", "?lifecycle", "", "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543", nil},
		{"GET", "?max-keys=2&prefix=J", "", "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7", nil},
	} {
		r, err := http.NewRequest(x.method, host+x.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range x.header {
			r.Header.Set(name, value)
		}
		s.sign(r, sha256.Sum256([]byte(x.body)), now)
		if got := r.Header.Get("Authorization"); !strings.HasSuffix(got, ",Signature="+x.want) {
			t.Errorf("%s %s: %s, want %s", x.method, x.path, got, x.want)
		}
	}
}

// Headers are ordered by name, also where one name begins with another, as with a KMS key.
func TestSignaturesMatchTheSDKs(t *testing.T) {
	now, sum := time.Now(), sha256.Sum256(nil)
	ours, err := http.NewRequest("PUT", "https://examplebucket.s3.amazonaws.com/x?a=1&a-b=2", nil)
	check(t, err)
	ours.Header.Set("X-Amz-Server-Side-Encryption", "aws:kms")
	ours.Header.Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", "mine")
	signer{key: "id", secret: "key", region: "us-east-1", service: "s3"}.sign(ours, sum, now)
	theirs := ours.Clone(t.Context())
	theirs.Header.Del("Authorization")
	check(t, v4.NewSigner().SignHTTP(t.Context(), aws.Credentials{AccessKeyID: "id", SecretAccessKey: "key"}, theirs, hex.EncodeToString(sum[:]), "s3", "us-east-1", now))
	if got, want := ours.Header.Get("Authorization"), strings.ReplaceAll(theirs.Header.Get("Authorization"), ", ", ","); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestEscape(t *testing.T) {
	if got := escape("a b/ü+~$", true); got != "a%20b/%C3%BC%2B~%24" {
		t.Error(got)
	}
	if got := escape("a/b=c", false); got != "a%2Fb%3Dc" {
		t.Error(got)
	}
}
