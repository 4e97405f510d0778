package keyring

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// rotateView is the result of `meridian seal rotate`.
type rotateView struct {
	Started bool `json:"started"` // false if a rotation was running already, and in a dry run
	DryRun  bool `json:"dry_run,omitempty"`
	rotationResult
	kms.ResponseInfo
}

func newRotateCommand() *cobra.Command {
	var v cli.APICommand
	var wait waitFlags
	var giveUpDamaged, dryRun bool
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the node keys and the key-encryption key",
		Long: `Replaces every node key and the key-encryption key (KEK), rewraps all secrets, and
retires the old KEKs. Calls are served throughout. Shared and recovery keys stay.

The rotation runs in the background, and needs every member. The command waits
until it has ended and a scheduled backup has followed. If the command is
interrupted, the rotation continues, and "meridian seal wait" waits for it again.
Repeating "seal rotate" starts a running rotation over.

The first rotation gives each node a key of its own. The region's root key
becomes the shared holder "root".`,
		Example: `  meridian seal rotate
  meridian seal rotate --no-wait`,
		Args: cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		s, err := wait.openSession(ctx, s)
		if err != nil {
			return err
		}
		defer s.Client.Close()
		view := rotateView{DryRun: dryRun}
		view.ResponseInfo, err = change(s, func(c *kms.Client) (info kms.ResponseInfo, err error) {
			view.Started, info, err = c.RotateKeyring(ctx, giveUpDamaged, dryRun)
			return info, err
		})
		if err != nil {
			return err
		}
		if dryRun {
			return s.Value(view, func(w io.Writer) {
				fmt.Fprintln(w, "The keyring would be rotated; nothing was changed")
			})
		}
		if !view.Started {
			s.Warn("A rotation is running already, and starts over.")
		}
		view.rotationResult, err = wait.awaitRotation(ctx, s)
		if err != nil {
			return err
		}
		return s.Value(view, view.write)
	})
	v.AddTo(c)
	wait.addTo(c)
	c.Flags().BoolVar(&giveUpDamaged, "give-up-damaged", false,
		"retire the old KEKs even if some secrets do not unwrap; those secrets stay unusable")
	cli.AddDryRun(c, &dryRun)
	return c
}

// waitView is the result of `meridian seal wait`.
type waitView struct{ rotationResult }

func newWaitCommand() *cobra.Command {
	var v cli.APICommand
	wait := waitFlags{follows: true}
	c := &cobra.Command{
		Use:   "wait",
		Short: "Wait for the end of a running rotation",
		Long: `Shows the progress of a rotation of the keyring, and waits until it has ended and a
scheduled backup has followed. It fails if the keyring has never been rotated.`,
		Example: "  meridian seal wait",
		Args:    cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		s, err := wait.openSession(ctx, s)
		if err != nil {
			return err
		}
		defer s.Client.Close()
		result, err := wait.awaitRotation(ctx, s)
		if err != nil {
			return err
		}
		return s.Value(waitView{result}, result.write)
	})
	v.AddTo(c)
	wait.addTimeoutTo(c)
	return c
}
