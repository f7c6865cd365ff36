package hub

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// settings holds the configuration from the environment, with the defaults of huggingface_hub.
type settings struct {
	cache    string
	endpoint *url.URL
	token    string
	offline  bool
	stall    time.Duration // the longest wait for the hub's next byte
	attempts int           // maximum attempts for a request that makes no progress
	pause    time.Duration // delay before the first retry; it doubles each time
}

func readSettings(getenv func(string) string) (settings, error) {
	if getenv == nil {
		getenv = func(string) string { return "" }
	}
	user, _ := os.UserHomeDir() // without a home directory, the cache is in the working directory
	path := func(variable string) string {
		if rest, ok := strings.CutPrefix(getenv(variable), "~/"); ok {
			return filepath.Join(user, rest)
		}
		return getenv(variable)
	}
	home := cmp.Or(path("HF_HOME"), filepath.Join(cmp.Or(path("XDG_CACHE_HOME"), filepath.Join(user, ".cache")), "huggingface"))
	s := settings{
		cache:   cmp.Or(path("HF_HUB_CACHE"), path("HUGGINGFACE_HUB_CACHE"), filepath.Join(home, "hub")),
		token:   strings.TrimSpace(cmp.Or(getenv("HF_TOKEN"), getenv("HUGGING_FACE_HUB_TOKEN"))),
		offline: slices.Contains([]string{"1", "ON", "YES", "TRUE"}, strings.ToUpper(cmp.Or(getenv("HF_HUB_OFFLINE"), getenv("TRANSFORMERS_OFFLINE")))),
		stall:   30 * time.Second, attempts: 5, pause: 250 * time.Millisecond,
	}
	if s.token == "" {
		text, _ := os.ReadFile(cmp.Or(path("HF_TOKEN_PATH"), filepath.Join(home, "token"))) // most models need none
		s.token = strings.TrimSpace(string(text))
	}
	if strings.ContainsFunc(s.token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return s, errors.New("the token in HF_TOKEN or in the token file has spaces or other stray characters: copy it again")
	}
	var err error
	s.endpoint, err = url.Parse(strings.TrimRight(cmp.Or(getenv("HF_ENDPOINT"), "https://huggingface.co"), "/"))
	if err != nil || s.endpoint.Host == "" || s.endpoint.Scheme != "http" && s.endpoint.Scheme != "https" {
		// The value isn't shown, because it may hold a password.
		return s, errors.New("HF_ENDPOINT is not a valid URL: write it as https://HOST")
	}
	if text := getenv("HF_HUB_DOWNLOAD_TIMEOUT"); text != "" {
		seconds, err := strconv.ParseFloat(text, 64)
		if err != nil || !(seconds > 0) {
			return s, fmt.Errorf("HF_HUB_DOWNLOAD_TIMEOUT is %q: want a number of seconds", text)
		}
		s.stall = time.Duration(min(seconds, 1e6) * float64(time.Second))
	}
	return s, nil
}
