//go:build !train

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/registry"
)

func (c *command) pushCommand() *cobra.Command {
	var key string
	var plain bool
	cmd := &cobra.Command{
		Use: "push BUNDLE HOST/NAME:TAG", Short: "Push a bundle to an OCI registry", DisableFlagsInUseLine: true,
		Long: `Verify a bundle and push it, with its signature, to an OCI registry as a
ModelPack artifact. The credentials stored by docker login are used.`,
		Example: "  gorun bundle push out/mnist registry.example.com/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return launcher.Usage("bundle push: expected a bundle and a destination; usage: gorun bundle push BUNDLE HOST/NAME:TAG")
			}
			keys, err := trustedKeys(key)
			if err != nil {
				return refused("bundle push", err)
			}
			to, err := registry.Open(args[1], plainHTTPMode(cmd, plain))
			if err != nil {
				return refused("bundle push", err)
			}
			return c.untilSignalled(cmd, "bundle push", func(ctx context.Context) error {
				dir, err := bundle.Fetch(ctx, args[0])
				if err != nil {
					return err
				}
				digest, err := registry.Push(ctx, dir, keys, to)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "pushed %s to %v: %s\n", args[0], to, digest)
				return err
			})
		},
	}
	registryFlags(cmd, &key, &plain)
	return cmd
}

func (c *command) pullCommand() *cobra.Command {
	var key, output string
	var plain, replace bool
	cmd := &cobra.Command{
		Use: "pull HOST/NAME:TAG [-o DIR]", Short: "Pull a bundle from an OCI registry", DisableFlagsInUseLine: true,
		Long: `Download a bundle that was uploaded with gorun bundle push. The output directory
appears only after all digests, and with --key the signature, are verified.`,
		Example: "  gorun bundle pull registry.example.com/mnist:2 -o mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return launcher.Usage("bundle pull: expected one reference; usage: gorun bundle pull HOST/NAME:TAG [-o DIR]")
			}
			keys, err := trustedKeys(key)
			if err != nil {
				return refused("bundle pull", err)
			}
			from, err := registry.Open(args[0], plainHTTPMode(cmd, plain))
			if err != nil {
				return refused("bundle pull", err)
			}
			return c.untilSignalled(cmd, "bundle pull", func(ctx context.Context) error {
				folder, digest, err := registry.Pull(ctx, from, output, replace, keys)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "pulled %v to %s: %s\n", from, folder, digest)
				return err
			})
		},
	}
	registryFlags(cmd, &key, &plain)
	cmd.Flags().BoolVar(&replace, "replace", false, "replace the bundle in the output directory; gorun serve then reloads it")
	cmd.Flags().StringVarP(&output, "output", "o", "", "write the bundle to `DIR`, whose name becomes the model's (default: its name when pushed)")
	return cmd
}

func registryFlags(cmd *cobra.Command, key *string, plain *bool) {
	cmd.Flags().StringVar(key, "key", "", "require the bundle to be signed by a public key in `FILE` (PEM)")
	cmd.Flags().BoolVar(plain, "plain-http", false, "use HTTP without TLS (default: only for registries on this machine)")
}

func plainHTTPMode(cmd *cobra.Command, plain bool) registry.Plain {
	switch {
	case !cmd.Flags().Changed("plain-http"):
		return registry.PlainLoopback
	case plain:
		return registry.PlainAlways
	}
	return registry.PlainNever
}

// untilSignalled runs work with a context that a signal cancels, and waits for work to clean up and return.
func (c *command) untilSignalled(cmd *cobra.Command, name string, work func(ctx context.Context) error) error {
	ctx, stop := context.WithCancel(cmd.Context())
	defer stop()
	c.listen()
	var received os.Signal
	var listening sync.WaitGroup
	listening.Go(func() {
		select {
		case received = <-c.signals:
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
		c.status = 130
		if s, ok := received.(syscall.Signal); ok {
			c.status = 128 + int(s)
		}
		fmt.Fprintf(os.Stderr, "gorun: %s: %v: interrupted before completion\n", name, received)
		return nil
	case errors.As(err, new(*registry.TransferError)):
		return &launcher.Refusal{Status: control.StatusCheckpoint, Text: name + ": " + err.Error()}
	}
	return refused(name, err)
}
