package keyring

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/custody"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// changeTimeout is the least time that a change of the keyring gets. The region first tests every member's provider.
const changeTimeout = 30 * time.Second

// change calls an action that changes the keyring, and decodes the response into out. A dry run that would have
// succeeded returns no error. Under --explain-api, change returns cli.ErrExplained.
func change(
	ctx context.Context, s *cli.Session, action string, params map[string]string, dryRun bool, out any,
) (cli.ResponseInfo, error) {
	target := *s.Target
	target.Timeout = max(target.Timeout, changeTimeout)
	s, err := s.WithTarget(&target)
	if err != nil {
		return cli.ResponseInfo{}, err
	}
	defer s.Client.Close()
	info, err := s.CallChange(ctx, action, params, dryRun, out)
	if errors.Is(err, cli.ErrDryRunOK) {
		return info, nil
	}
	return info, err
}

// requestParams returns the parameters of AddKeyHolder and RemoveKeyHolder.
func requestParams(r custody.Request) map[string]string {
	return map[string]string{"KeyId": r.KeyID, "Request": base64.StdEncoding.EncodeToString(r.Sealed)}
}

// explainRequest prints the calls of a command that adds or removes a holder, for --explain-api.
func explainRequest(ctx context.Context, s *cli.Session, action string, dryRun bool) error {
	if _, err := s.DescribeKeyring(ctx, ""); !errors.Is(err, cli.ErrExplained) {
		return err
	}
	params := map[string]string{
		"KeyId":   cli.Placeholder("id", "a holder's key"),
		"Request": cli.Placeholder("encryption", "the change"),
	}
	_, err := change(ctx, s, action, params, dryRun, nil)
	return err
}

// maxAttempts limits how often withKeyring starts over.
const maxAttempts = 8

// withKeyring calls do with the current keyring. If do fails and the keyring has changed meanwhile, it calls do again,
// because a rotation replaces node keys and asks for backups at any moment. do must be idempotent.
func withKeyring(ctx context.Context, s *cli.Session, do func(*cli.KeyringReport) error) error {
	report, err := s.DescribeKeyring(ctx, "")
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		err := do(report)
		if err == nil || attempt == maxAttempts || clierr.ExitCode(err) != clierr.ExitFailed {
			return err
		}
		// If the keyring cannot be read again, the first error is the one to report.
		latest, readErr := s.DescribeKeyring(ctx, "")
		if readErr != nil || latest.Keyring.Generation == report.Keyring.Generation {
			return err
		}
		report = latest
	}
}

// proveOpens checks that a key opens the region's current keyring, which it takes from the start of a backup.
func proveOpens(ctx context.Context, s *cli.Session, key *givenKey) error {
	stream, err := s.Download(ctx, protocol.ActionSaveBackup, nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	r, err := backup.NewReader(ctx, stream)
	if err != nil {
		return streamError(err)
	}
	keyring, err := r.OpenKeyring(ctx, key.Provider)
	if err != nil {
		return streamError(err)
	}
	keyring.Close()
	return nil
}

// checkBackup checks that a key opens a new backup of the region, and every secret in it.
func checkBackup(ctx context.Context, s *cli.Session, key *givenKey) error {
	stream, err := s.Download(ctx, protocol.ActionSaveBackup, nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	checked, err := backup.Check(ctx, stream, key.Provider, nil)
	if err != nil {
		return streamError(err)
	}
	defer checked.Close()
	// All holders open the same keyring, so no other key would unwrap these secrets either.
	if err := checked.UnwrapError(); err != nil {
		s.WarnAlways("%v", streamError(err))
	}
	return nil
}

// streamError adds an exit code to an error from reading a backup that a node sends.
func streamError(err error) error {
	if errors.Is(err, client.ErrDownloadInterrupted) {
		return clierr.Fail(clierr.ExitUnavailable, fmt.Errorf("%w: check the node's log, then try again", err))
	}
	return backupfile.BackupError("the backup that the node sent", err)
}

// withAllEndpoints returns a session that fails over to the other members. The caller closes its client.
func withAllEndpoints(ctx context.Context, s *cli.Session) (*cli.Session, error) {
	members := new(cli.Members)
	if !s.Explain {
		var err error
		members, err = s.Members(ctx)
		// A caller without that permission is about to learn that the command is for root.
		if err != nil && !cli.IsPermissionDenied(err) {
			return nil, err
		}
	}
	return s.WithMemberEndpoints(members, "")
}
