package views

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/page"
	"github.com/gorun-ml/gorun/launcher/words"
)

// pageView describes the view that serves a job's live web page (--listen). Every coordinator replica serves the
// page, so that it survives the loss of any one replica.
func pageView() viewKind {
	return viewKind{
		name: "--listen", everywhere: true, check: (*Config).checkPage, open: openPage,
		count: func(c *Config) int { return one(c.Listen != "" || c.TokenFile != "") },
	}
}

// checkPage validates the live web page's options. It reads --token-file, completes the --listen address and, for
// an attached job, checks that the port is free.
func (c *Config) checkPage() (err error) {
	v := c.Settings
	if v.Listen == "" {
		return words.Refuse("--token-file is for the live page: add --listen :9400")
	}
	if v.TokenFile != "" {
		if v.Token, err = readToken(v.TokenFile); err != nil {
			return words.Refuse("--token-file %s: %v", v.TokenFile, words.Reason(err))
		}
	}
	address, err := page.Address(v.Listen, v.Token != "")
	switch {
	case err != nil:
	case !c.Detach:
		err = page.Free(address)
	case strings.HasSuffix(address, ":0"):
		err = errors.New("a detached job needs a fixed port, such as :9400")
	}
	if err != nil {
		return words.Refuse("--listen %s: %v", words.Line(v.Listen), err)
	}
	v.Listen = address
	return nil
}

// Limits on the length of the live page's access token. It must be long, because guesses are not rate-limited.
const shortestToken, longestToken = 16, 1024

func readToken(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // read-only
	text, err := io.ReadAll(io.LimitReader(f, 4*longestToken))
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(bom.Decode(text)))
	if len(token) < shortestToken || len(token) > longestToken || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("want one word of %d to %d ASCII characters, such as the output of openssl rand -hex 16", shortestToken, longestToken)
	}
	return token, nil
}

// CheckPagePort returns an error if this coordinator replica can't listen on address to serve the job's live web
// page. It returns nil if address is "". It retries briefly, because other replicas on the host probe the port too.
func CheckPagePort(address string) (err error) {
	if address == "" {
		return nil
	}
	again := time.NewTicker(50 * time.Millisecond)
	defer again.Stop()
	for range 40 {
		if err = page.Free(address); err == nil {
			return nil
		}
		<-again.C
	}
	return words.Refuse("--listen %s: %v", address, err)
}

func openPage(_ context.Context, in instance, run view.Run) (view.View, error) {
	return page.Open(page.Config{
		Address: in.Listen, Token: in.Token, Log: in.Log, Ranks: in.Ranks,
		Listening: func(url string, err error) {
			if err != nil {
				in.Warn(fmt.Sprintf("--listen: %v; the job continues, and serves its page once the port is free", err))
				return
			}
			in.Note("live page at " + url)
		},
	}, run), nil
}
