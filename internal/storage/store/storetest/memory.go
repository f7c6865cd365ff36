package storetest

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"html"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// memory is an in-process bucket that implements the subset of the GCS and Azure protocols that gorun uses.
type memory struct {
	mu      sync.Mutex
	objects map[string]object
	blocks  map[string][]byte // Azure blocks, by key and ID
	last    int               // latest generation
}

type object struct {
	data       []byte
	generation string // "" if the object does not exist
	modified   time.Time
}

func newMemory() *memory { return &memory{objects: map[string]object{}, blocks: map[string][]byte{}} }

func (m *memory) get(key string) object {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.objects[key]
}

// put stores an object if a precondition holds, and reports whether it did. The callback decides that from the
// object's current version number, which is "" for a new object.
func (m *memory) put(key string, data []byte, may func(generation string) bool) (object, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !may(m.objects[key].generation) {
		return object{}, false
	}
	m.last++
	m.objects[key] = object{data, strconv.Itoa(m.last), time.Now()}
	return m.objects[key], true
}

func (m *memory) remove(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, key)
}

// page produces one page of a listing, by calling show for each entry. The arguments give the first key (from) and
// the maximum number of entries (most). It returns the first key of the next page. With a delimiter, a directory is
// a single entry whose object has an empty version number.
func (m *memory) page(prefix, delimiter, from, most string, show func(key string, o object)) (next string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	left, _ := strconv.Atoi(most)
	last := ""
	for _, key := range slices.Sorted(maps.Keys(m.objects)) {
		rest, ok := strings.CutPrefix(key, prefix)
		o := m.objects[key]
		if folder, _, nested := strings.Cut(rest, "/"); nested && delimiter != "" {
			key, o = prefix+folder+"/", object{}
		}
		if ok && key >= from && key != last {
			left--
			if left < 0 {
				return key
			}
			show(key, o)
			last = key
		}
	}
	return ""
}

func (o object) serve(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", o.modified, bytes.NewReader(o.data))
}

func (o object) resource(key string) map[string]any {
	return map[string]any{"name": key, "size": strconv.Itoa(len(o.data)), "generation": o.generation, "crc32c": crc32c(o.data), "updated": o.modified}
}

func writeJSON(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) // the client may have disconnected
}

func (m *memory) gcs() http.Handler {
	const objects = "/storage/v1/b/" + Bucket + "/o"
	mux := http.NewServeMux()
	mux.HandleFunc("POST /upload"+objects, func(w http.ResponseWriter, r *http.Request) {
		key, want := r.URL.Query().Get("name"), r.URL.Query().Get("ifGenerationMatch")
		if o, ok := m.put(key, readBody(r), func(g string) bool { return want == "" || want == g || want == "0" && g == "" }); ok {
			writeJSON(w, o.resource(key))
		} else {
			changed.write(w, "gs")
		}
	})
	mux.HandleFunc("GET "+objects, func(w http.ResponseWriter, r *http.Request) {
		var items, folders []any
		next := m.page(r.FormValue("prefix"), r.FormValue("delimiter"), r.FormValue("pageToken"), r.FormValue("maxResults"), func(key string, o object) {
			if o.generation == "" {
				folders = append(folders, key)
			} else {
				items = append(items, o.resource(key))
			}
		})
		writeJSON(w, map[string]any{"kind": "storage#objects", "items": items, "prefixes": folders, "nextPageToken": next})
	})
	mux.HandleFunc(objects+"/{key}", func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		switch o, media := m.get(key), r.FormValue("alt") == "media"; {
		case o.generation == "" && media: // plain text, which Google labels as HTML
			w.Header().Set("Content-Type", "text/html; charset=UTF-8")
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, "No such object: "+key)
		case o.generation == "":
			noObject.write(w, "gs")
		case r.Method == http.MethodDelete:
			m.remove(key)
			w.WriteHeader(http.StatusNoContent)
		case media:
			w.Header().Set("X-Goog-Generation", o.generation)
			w.Header().Set("X-Goog-Hash", "crc32c="+crc32c(o.data))
			o.serve(w, r)
		default:
			writeJSON(w, o.resource(key))
		}
	})
	return mux
}

func (m *memory) azure() http.Handler {
	const container = "/" + account + "/" + Bucket
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { noBucket.write(w, "az") })
	mux.HandleFunc("GET "+container, func(w http.ResponseWriter, r *http.Request) {
		var blobs strings.Builder
		next := m.page(r.FormValue("prefix"), r.FormValue("delimiter"), r.FormValue("marker"), r.FormValue("maxresults"), func(key string, o object) {
			if o.generation == "" {
				fmt.Fprintf(&blobs, "<BlobPrefix><Name>%s</Name></BlobPrefix>", html.EscapeString(key))
				return
			}
			fmt.Fprintf(&blobs, "<Blob><Name>%s</Name><Properties><Last-Modified>%s</Last-Modified><Content-Length>%d</Content-Length></Properties></Blob>",
				html.EscapeString(key), o.modified.UTC().Format(http.TimeFormat), len(o.data))
		})
		fmt.Fprintf(w, "\ufeff%s<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker></EnumerationResults>", xml.Header, &blobs, html.EscapeString(next))
	})
	mux.HandleFunc("PUT "+container+"/{key...}", m.putBlob)
	mux.HandleFunc(container+"/{key...}", func(w http.ResponseWriter, r *http.Request) {
		switch o := m.get(r.PathValue("key")); {
		case o.generation == "":
			noObject.write(w, "az")
		case r.Method == http.MethodDelete:
			m.remove(r.PathValue("key"))
			w.WriteHeader(http.StatusAccepted)
		default:
			w.Header().Set("Etag", strconv.Quote(o.generation))
			w.Header().Set("X-Ms-Blob-Type", "BlockBlob")
			if r.Header.Get("Range") == "" {
				w.Header().Set("Content-Md5", md5Of(o.data))
			}
			o.serve(w, r)
		}
	})
	return mux
}

func (m *memory) putBlob(w http.ResponseWriter, r *http.Request) {
	key, data, query := r.PathValue("key"), readBody(r), r.URL.Query()
	m.mu.Lock()
	whole := true
	switch query.Get("comp") {
	case "block":
		m.blocks[key+query.Get("blockid")] = data
		m.mu.Unlock()
		w.WriteHeader(http.StatusCreated)
		return
	case "blocklist":
		var list struct{ Latest []string }
		whole, data = xml.Unmarshal(data, &list) == nil, nil
		for _, id := range list.Latest {
			data, whole = append(data, m.blocks[key+id]...), whole && m.blocks[key+id] != nil
		}
	}
	m.mu.Unlock()
	fresh, want := r.Header.Get("If-None-Match") == "*", r.Header.Get("If-Match")
	switch _, ok := m.put(key, data, func(g string) bool { return whole && (!fresh || g == "") && (want == "" || want == strconv.Quote(g)) }); {
	case ok:
		w.WriteHeader(http.StatusCreated)
	case !whole:
		noBlock.write(w, "az")
	case fresh:
		exists.write(w, "az")
	default:
		changed.write(w, "az")
	}
}
