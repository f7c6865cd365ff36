package bundlecmd

import (
	"context"
	"crypto/ecdsa"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

func keygenCommand() *cobra.Command {
	return &cobra.Command{
		Use: "keygen NAME", Short: "Generate a key pair for signing bundles", DisableFlagsInUseLine: true,
		Long: `Generate a private key for signing bundles, NAME.key, and a public key for
verifying them, NAME.pub. Anyone who has NAME.key can sign, so keep it off the
machines that serve bundles.`,
		Example: "  gorun bundle keygen ann",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" || strings.HasSuffix(args[0], "/") {
				return launcher.Usage("bundle keygen: expected a key name; usage: gorun bundle keygen NAME")
			}
			if err := signature.WriteKeys(args[0]); err != nil {
				return cli.Refuse("bundle keygen", err)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "wrote %s.key (private, for signing) and %[1]s.pub (public, for verifying)\n", args[0])
			return err
		},
	}
}

func signCommand() *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use: "sign --key NAME.key BUNDLE...", Short: "Sign bundles", DisableFlagsInUseLine: true,
		Long: `Verify bundles and sign them. The signature covers exactly the files that a
bundle currently has, so adding a version invalidates it.`,
		Example: "  gorun bundle sign --key ann.key out/mnist",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || path == "" {
				return launcher.Usage("bundle sign: expected --key and a bundle; usage: gorun bundle sign --key NAME.key BUNDLE...")
			}
			key, err := signature.ReadPrivate(path)
			if err != nil {
				return cli.Refuse("bundle sign: --key", err)
			}
			hint, err := signature.Hint(&key.PublicKey)
			if err != nil {
				return cli.Refuse("bundle sign: --key", err)
			}
			for _, dir := range args {
				if err := sign(cmd.Context(), dir, key); err != nil {
					return cli.Refuse("bundle sign", err)
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s is signed by the key %.16s\n", dir, hint)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&path, "key", "", "sign with the private key in `FILE` (PEM)")
	return cmd
}

// sign signs a bundle. For a bundle in an object store, it signs this host's copy and uploads the signature.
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
