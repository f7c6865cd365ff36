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
		Use: "push BUNDLE HOST/NAME:TAG", Short: "Send a bundle to an OCI registry", DisableFlagsInUseLine: true,
		Long:    "Verify a bundle and send it to an OCI registry, with its signature, as a ModelPack artifact.\nCredentials are those of docker login.",
		Example: "  gorun bundle push out/mnist registry.example.com/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return launcher.Usage("bundle push: what, to where? gorun bundle push BUNDLE HOST/NAME:TAG")
			}
			keys, err := trusted(key)
			if err != nil {
				return refused("bundle push", err)
			}
			to, err := registry.Open(args[1], plainly(cmd, plain))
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
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%v is %s: %s\n", to, args[0], digest)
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
		Use: "pull HOST/NAME:TAG [-o FOLDER]", Short: "Fetch a bundle from an OCI registry", DisableFlagsInUseLine: true,
		Long:    "Fetch a bundle that gorun bundle push has sent. All digests are compared before the folder\nappears, and with --key the signature is checked.",
		Example: "  gorun bundle pull registry.example.com/mnist:2 -o mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return launcher.Usage("bundle pull: which? gorun bundle pull HOST/NAME:TAG [-o FOLDER]")
			}
			keys, err := trusted(key)
			if err != nil {
				return refused("bundle pull", err)
			}
			from, err := registry.Open(args[0], plainly(cmd, plain))
			if err != nil {
				return refused("bundle pull", err)
			}
			return c.untilSignalled(cmd, "bundle pull", func(ctx context.Context) error {
				folder, digest, err := registry.Pull(ctx, from, output, replace, keys)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is %v: %s\n", folder, from, digest)
				return err
			})
		},
	}
	registryFlags(cmd, &key, &plain)
	cmd.Flags().BoolVar(&replace, "replace", false, "in place of the bundle that is in the folder, which gorun serve then loads again")
	cmd.Flags().StringVarP(&output, "output", "o", "", "`FOLDER` of the bundle, which names the model (default: its name when it was pushed)")
	return cmd
}

func registryFlags(cmd *cobra.Command, key *string, plain *bool) {
	cmd.Flags().StringVar(key, "key", "", "the bundle must be signed by a public key in `FILE`, PEM")
	cmd.Flags().BoolVar(plain, "plain-http", false, "speak HTTP without TLS (default: with registries on this machine)")
}

func plainly(cmd *cobra.Command, plain bool) registry.Plain {
	switch {
	case !cmd.Flags().Changed("plain-http"):
		return registry.PlainLoopback
	case plain:
		return registry.PlainAlways
	}
	return registry.PlainNever
}

// untilSignalled does work that a signal ends, after it has cleaned up.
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
		fmt.Fprintf(os.Stderr, "gorun: %s: %v: it was not done\n", name, received)
		return nil
	case errors.As(err, new(*registry.TransferError)):
		return &launcher.Refusal{Status: control.StatusCheckpoint, Text: name + ": " + err.Error()}
	}
	return refused(name, err)
}
