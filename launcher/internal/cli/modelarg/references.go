// Package modelarg interprets the arguments that the commands for trained models share: references to bundles and
// registries, signing keys, and the choice of inference engine.
package modelarg

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

// SplitVersion splits a BUNDLE[:VERSION] argument. named reports whether arg has a version.
func SplitVersion(arg string) (dir string, version int, named bool) {
	if at := strings.LastIndex(arg, ":"); at > 0 {
		if version, err := strconv.Atoi(arg[at+1:]); err == nil {
			return arg[:at], version, true
		}
	}
	return arg, 0, false
}

// InRegistry reports whether output is a registry reference, HOST/NAME:TAG, rather than a directory. As in
// container engines, a reference is recognized by a first path element that contains a dot or a port, or is
// localhost.
func InRegistry(output string) bool {
	host, _, nested := strings.Cut(output, "/")
	return nested && host != "" && host[0] != '.' && (host == "localhost" || strings.ContainsAny(host, ".:"))
}

// PlainHTTP returns the policy for reaching a registry without TLS. plain is the value of cmd's --plain-http flag.
// If the flag was not given, plain HTTP is allowed only for loopback addresses.
func PlainHTTP(cmd *cobra.Command, plain bool) registry.Plain {
	switch {
	case !cmd.Flags().Changed("plain-http"):
		return registry.PlainLoopback
	case plain:
		return registry.PlainAlways
	}
	return registry.PlainNever
}

// TrustedKeys reads the public keys in a file. It returns nil if path is empty.
func TrustedKeys(path string) (signature.Keys, error) {
	if path == "" {
		return nil, nil
	}
	keys, err := signature.ReadPublic(path)
	if err != nil {
		return nil, fmt.Errorf("--key: %w", err)
	}
	return keys, nil
}

// Transfer runs work, which talks to a registry or writes an image, with a context that a signal cancels. It waits
// for work to clean up and return, and converts the outcome to the exit status of the named command.
func Transfer(env *cli.Env, cmd *cobra.Command, name string, work func(ctx context.Context) error) error {
	ctx, stop := context.WithCancel(cmd.Context())
	defer stop()
	env.Listen()
	var received os.Signal
	var listening sync.WaitGroup
	listening.Go(func() {
		select {
		case received = <-env.Signals:
			stop()
		case <-ctx.Done():
		}
	})
	err := work(ctx)
	stop()
	listening.Wait()
	switch {
	case err == nil:
		return nil
	case received != nil:
		env.Status = 130
		if s, ok := received.(syscall.Signal); ok {
			env.Status = 128 + int(s)
		}
		fmt.Fprintf(os.Stderr, "gorun: %s: %v: interrupted before completion\n", name, received)
		return nil
	case errors.As(err, new(*registry.TransferError)):
		return &launcher.Refusal{Status: control.StatusCheckpoint, Text: name + ": " + err.Error()}
	}
	return cli.Refuse(name, err)
}
