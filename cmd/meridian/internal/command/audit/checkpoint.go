package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/auditlog"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// checkpointsView is the result of `meridian audit checkpoint`.
type checkpointsView struct {
	Key         string           `json:"key"` // the key that signed the checkpoints
	Checkpoints []checkpointView `json:"checkpoints"`
	// UnreachableNodes did not respond. Their checkpoints are the latest ones that other members hold.
	UnreachableNodes []string `json:"silent_nodes,omitempty"`
	cli.ResponseInfo
}

type checkpointView struct {
	Line string `json:"line"` // the id of the last record that it covers
	Time string `json:"time"`
	Note string `json:"note"` // the signed text
}

func newCheckpointCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "checkpoint",
		Short: "Have all nodes sign their trails, to keep that elsewhere",
		Long: `Each node signs its audit trail as it is now. Keep what is printed where those who run the
region can't reach it: with it "meridian audit verify --checkpoint FILE" proves that no line up to
here was changed. It holds no secret. For a node that does not answer it has the last checkpoints
that the others hold, and stderr says so.

It needs meridian:GetAuditCheckpoints, as the policy MeridianAuditAccess gives it.`,
		Example: "  meridian audit checkpoint > checkpoint.txt",
		Args:    cobra.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		var body struct {
			Checkpoints struct{ Checkpoint []string }
			SilentNodes struct{ NodeId []string }
		}
		resp, err := s.CallMeridian(ctx, protocol.ActionGetAuditCheckpoints, nil, &body)
		if err != nil || s.Explain {
			return err
		}
		all, err := parseCheckpoints(body.Checkpoints.Checkpoint)
		if err != nil {
			return err
		}
		view := checkpointsView{
			Key:              all[0].Key,
			UnreachableNodes: body.SilentNodes.NodeId,
			ResponseInfo:     cli.NewResponseInfo(resp),
		}
		for _, c := range all {
			view.Checkpoints = append(view.Checkpoints, checkpointView{
				Line: auditlog.RecordID(c.Stream, c.LastRecord),
				Time: c.Time.Format(auditlog.TimeLayout),
				Note: c.Note,
			})
		}
		for _, node := range view.UnreachableNodes {
			isFromNode := func(c auditlog.Checkpoint) bool { return auditlog.NodeOf(c.Stream.Chain) == node }
			if i := slices.IndexFunc(all, isFromNode); i < 0 {
				s.Warn("There is %s, and the others hold no checkpoint of it.", unreachableText([]string{node}))
			} else {
				s.Warn(
					"There is %s: its checkpoints are the last that the others hold, of %s.",
					unreachableText([]string{node}), cliout.FormatTime(all[i].Time),
				)
			}
		}
		// The write cannot fail, because w is an in-memory buffer.
		return s.Value(view, func(w io.Writer) { _, _ = w.Write(auditlog.FormatCheckpoints(all)) })
	})
	v.AddTo(c)
	return c
}

// parseCheckpoints parses signed checkpoint notes. It fails if there are none, or unless one key signed them all.
func parseCheckpoints(notes []string) (all []auditlog.Checkpoint, err error) {
	if len(notes) == 0 {
		return nil, clierr.Fail(clierr.ExitUnavailable, errors.New(
			"no node has signed its audit trail; meridian status says what is wrong",
		))
	}
	for _, note := range notes {
		c, err := auditlog.ParseCheckpoint(note)
		all = append(all, c)
		if err == nil && c.Key != all[0].Key {
			err = fmt.Errorf("%s and %s are signed by different keys", all[0].Stream, c.Stream)
		}
		if err != nil {
			return nil, clierr.Fail(clierr.ExitVerification, fmt.Errorf("the answer is not to be trusted: %w", err))
		}
	}
	return all, nil
}
