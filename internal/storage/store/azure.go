package store

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// azure implements the Azure Blob Storage protocol. Versions are ETags, and checksums are MD5.
type azure struct {
	*Bucket
	account   string
	container string // URL of the container
}

func openAzure(b *Bucket, h credentials.Host, name string) (protocol, *credentials.Source, error) {
	container, account, named := strings.Cut(name, "@")
	if container == "" || named && account == "" {
		return nil, nil, fmt.Errorf("want %s", b.kind.form)
	}
	a, err := credentials.Azure(h, account)
	return azure{b, a.Name, a.Endpoint + "/" + container}, a.Source, err
}

func (a azure) url(q request) string {
	if q.verb == listing {
		return a.container
	}
	return a.container + "/" + escape(q.key, true)
}

func (a azure) sign(r *http.Request, _ request, s credentials.Secret) error {
	r.Header.Set("X-Ms-Version", "2021-12-02")
	r.Header.Set("X-Ms-Date", a.now().UTC().Format(http.TimeFormat))
	switch {
	case s.SAS != "":
		r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&"+s.SAS, "&")
	case s.Token != "":
		r.Header.Set("Authorization", "Bearer "+s.Token)
	case s.Key != "":
		r.Header.Set("Authorization", "SharedKey "+a.account+":"+base64.StdEncoding.EncodeToString(hmacSHA256([]byte(s.Key), a.signed(r))))
	}
	return nil
}

// signed returns the string to sign with an account key
// (https://learn.microsoft.com/rest/api/storageservices/authorize-with-shared-key).
func (a azure) signed(r *http.Request) string {
	length := ""
	if r.ContentLength > 0 {
		length = strconv.FormatInt(r.ContentLength, 10)
	}
	h := r.Header.Get
	lines := []string{
		r.Method, h("Content-Encoding"), h("Content-Language"), length, h("Content-Md5"), h("Content-Type"), h("Date"),
		h("If-Modified-Since"), h("If-Match"), h("If-None-Match"), h("If-Unmodified-Since"), h("Range"),
	}
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if strings.HasPrefix(name, "X-Ms-") {
			lines = append(lines, strings.ToLower(name)+":"+h(name))
		}
	}
	lines = append(lines, "/"+a.account+r.URL.EscapedPath())
	query := r.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		lines = append(lines, name+":"+query.Get(name))
	}
	return strings.Join(lines, "\n")
}

var azureCauses = map[string]cause{
	"BlobNotFound": missing, "AuthenticationFailed": unauthenticated, "Md5Mismatch": transient,
	"BlobAlreadyExists": changed, // 409, where other stores return 412
	"InvalidBlockList":  changed, // another writer's commit has discarded the blocks
	"LeaseIdMissing":    other,
}

func (a azure) fault(resp *http.Response, text []byte) fault {
	var parsed struct{ Code, Message string }
	_ = xml.Unmarshal(text, &parsed) // a response to HEAD carries the code in a header
	f := fault{byStatus(resp.StatusCode), cmp.Or(parsed.Code, resp.Header.Get("X-Ms-Error-Code")), parsed.Message}
	if cause, known := azureCauses[f.code]; known {
		f.cause = cause
	}
	return f
}

func (a azure) stat(ctx context.Context, key string) (int64, string, error) { return a.head(ctx, key) }

// put uploads an object. It splits a large object into blocks and uploads them concurrently, because computing
// their MD5 checksums takes about as long as sending them.
func (a azure) put(ctx context.Context, key string, c content, was *string) error {
	q := request{verb: writing, method: http.MethodPut, key: key, header: conditional(map[string]string{}, was), body: c}
	if c.bytes <= a.policy.part {
		q.header["X-Ms-Blob-Type"] = "BlockBlob"
	} else {
		const mostBlocks = 50_000
		ids, err := c.inParts(ctx, a.policy.part, mostBlocks, func(ctx context.Context, i int, part content) (string, error) {
			return a.putBlock(ctx, key, i, part)
		})
		if err != nil {
			return err
		}
		q.query = url.Values{"comp": {"blocklist"}}
		q.body = small([]byte(xml.Header + "<BlockList><Latest>" + strings.Join(ids, "</Latest><Latest>") + "</Latest></BlockList>"))
	}
	sum, err := q.body.digest(ctx, md5.New())
	if err != nil {
		return err
	}
	q.header["Content-Md5"] = base64.StdEncoding.EncodeToString(sum)
	_, err = a.call(ctx, q)
	return err
}

// putBlock uploads a block. Its ID is derived from its index and checksum, so that concurrent writers of one object
// never mix their data.
func (a azure) putBlock(ctx context.Context, key string, i int, block content) (id string, err error) {
	sum, err := block.digest(ctx, md5.New())
	if err != nil {
		return "", err
	}
	id = base64.StdEncoding.EncodeToString(append(binary.BigEndian.AppendUint16(nil, uint16(i)), sum...))
	_, err = a.call(ctx, request{
		verb: writing, method: http.MethodPut, key: key, query: url.Values{"comp": {"block"}, "blockid": {id}},
		header: map[string]string{"Content-Md5": base64.StdEncoding.EncodeToString(sum)}, body: block,
	})
	return id, err
}

func (a azure) page(ctx context.Context, prefix string, shallow bool, token string) (objects []Object, next string, err error) {
	query := url.Values{"restype": {"container"}, "comp": {"list"}, "maxresults": {strconv.Itoa(a.policy.page)}}
	for name, value := range map[string]string{"prefix": prefix, "marker": token} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if shallow {
		query.Set("delimiter", "/")
	}
	_, err = a.call(ctx, request{verb: listing, method: http.MethodGet, key: prefix, query: query, decode: func(text []byte) error {
		var parsed struct {
			XMLName xml.Name `xml:"EnumerationResults"`
			Blobs   []struct {
				Name     blobName
				Bytes    int64  `xml:"Properties>Content-Length"`
				Modified string `xml:"Properties>Last-Modified"`
				Type     string `xml:"Properties>ResourceType"`
			} `xml:"Blobs>Blob"`
			Folders    []blobName `xml:"Blobs>BlobPrefix>Name"`
			NextMarker string
		}
		if err := xml.Unmarshal(text, &parsed); err != nil {
			return err
		}
		objects, next = nil, parsed.NextMarker
		for _, blob := range parsed.Blobs {
			modified, err := http.ParseTime(blob.Modified)
			if err != nil {
				return err
			}
			if blob.Type != "directory" { // accounts with a hierarchical namespace list directories too
				objects = append(objects, Object{string(blob.Name), blob.Bytes, modified})
			}
		}
		for _, folder := range parsed.Folders {
			objects = append(objects, Object{Name: string(folder)})
		}
		return nil
	}})
	return objects, next, err
}

// A blobName is a name in a listing. Azure percent-encodes names with characters that XML cannot represent.
type blobName string

func (n *blobName) UnmarshalXML(d *xml.Decoder, start xml.StartElement) error {
	var name struct {
		Encoded bool   `xml:",attr"`
		Text    string `xml:",chardata"`
	}
	err := d.DecodeElement(&name, &start)
	if err == nil && name.Encoded {
		name.Text, err = url.PathUnescape(name.Text)
	}
	*n = blobName(name.Text)
	return err
}
