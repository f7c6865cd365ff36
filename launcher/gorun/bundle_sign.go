//go:build !train

package main

import (
	"context"
	"crypto/ecdsa"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

func keygenCommand() *cobra.Command {
	return &cobra.Command{
		Use: "keygen NAME", Short: "Make a pair of keys", DisableFlagsInUseLine: true,
		Long: "Make a key to sign bundles with, NAME.key, and one to check them with, NAME.pub. Whoever\n" +
			"has NAME.key can sign: keep it away from where bundles are served.",
		Example: "  gorun bundle keygen ann",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" || strings.HasSuffix(args[0], "/") {
				return launcher.Usage("bundle keygen: called what? gorun bundle keygen NAME")
			}
			if err := signature.WriteKeys(args[0]); err != nil {
				return refused("bundle keygen", err)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s.key signs, and is secret; %[1]s.pub checks\n", args[0])
			return err
		},
	}
}

func signCommand() *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use: "sign --key NAME.key BUNDLE...", Short: "Vouch for bundles", DisableFlagsInUseLine: true,
		Long:    "Verify bundles and sign them: their files as they are, and no others. A new version ends\nthe signature.",
		Example: "  gorun bundle sign --key ann.key out/mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || path == "" {
				return launcher.Usage("bundle sign: what, with which key? gorun bundle sign --key NAME.key BUNDLE...")
			}
			key, err := signature.ReadPrivate(path)
			if err != nil {
				return refused("bundle sign: --key", err)
			}
			hint, err := signature.Hint(&key.PublicKey)
			if err != nil {
				return refused("bundle sign: --key", err)
			}
			for _, dir := range args {
				if err := sign(cmd.Context(), dir, key); err != nil {
					return refused("bundle sign", err)
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s is signed by the key %.16s\n", dir, hint)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&path, "key", "", "the private key in `FILE`, PEM")
	return cmd
}

// trusted are the public keys in a file, none without one.
func trusted(path string) (signature.Keys, error) {
	if path == "" {
		return nil, nil
	}
	keys, err := signature.ReadPublic(path)
	if err != nil {
		return nil, fmt.Errorf("--key: %w", err)
	}
	return keys, nil
}

// sign signs a bundle in a folder, or in a store by this host's copy of it.
func sign(ctx context.Context, name string, key *ecdsa.PrivateKey) error {
	dir, err := bundle.Fetch(ctx, name)
	if err == nil {
		err = signature.Sign(dir, key)
	}
	if err != nil || !store.IsAddress(name) {
		return err
	}
	text, err := bundle.Signature(dir)
	if err != nil {
		return err
	}
	return bundle.WriteSignature(name, text)
}
