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
)

// checkpointsView is the checkpoints of a region.
type checkpointsView struct {
	Key         string           `json:"key"` // that has signed them
	Checkpoints []checkpointView `json:"checkpoints"`
	SilentNodes []string         `json:"silent_nodes,omitempty"` // theirs are the last that the others hold
	cli.Answered
}

type checkpointView struct {
	Line string `json:"line"` // the last that it covers
	Time string `json:"time"`
	Note string `json:"note"`
}

func newCheckpointCommand() *cobra.Command {
	v := &cli.Verb{}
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
		var answer struct {
			Checkpoints struct{ Checkpoint []string }
			SilentNodes struct{ NodeId []string }
		}
		resp, err := s.CallOwn(ctx, protocol.ActionGetAuditCheckpoints, nil, &answer)
		if err != nil || s.Explain {
			return err
		}
		all, err := checked(answer.Checkpoints.Checkpoint)
		if err != nil {
			return err
		}
		view := checkpointsView{Key: all[0].Key, SilentNodes: answer.SilentNodes.NodeId, Answered: cli.AnsweredBy(resp)}
		for _, c := range all {
			view.Checkpoints = append(view.Checkpoints, checkpointView{auditlog.ID(c.Stream, c.Lines), c.Time.Format(auditlog.TimeLayout), c.Note})
		}
		for _, node := range view.SilentNodes {
			if i := slices.IndexFunc(all, func(c auditlog.Checkpoint) bool { return auditlog.NodeOf(c.Stream.Chain) == node }); i < 0 {
				s.Warn("There is %s, and the others hold no checkpoint of it.", silence([]string{node}))
			} else {
				s.Warn("There is %s: its checkpoints are the last that the others hold, of %s.", silence([]string{node}), cli.Moment(all[i].Time))
			}
		}
		return s.Value(view, func(w io.Writer) { _, _ = w.Write(auditlog.FormatCheckpoints(all)) }) // into memory
	})
	v.AddTo(c)
	return c
}

// checked reads notes, of which there are some, and which one key has signed.
func checked(notes []string) (all []auditlog.Checkpoint, err error) {
	if len(notes) == 0 {
		return nil, cli.Fail(cli.ExitUnavailable, errors.New("no node has signed its audit trail; meridian status says what is wrong"))
	}
	for _, note := range notes {
		c, err := auditlog.ParseCheckpoint(note)
		all = append(all, c)
		if err == nil && c.Key != all[0].Key {
			err = fmt.Errorf("%s and %s are signed by different keys", all[0].Stream, c.Stream)
		}
		if err != nil {
			return nil, cli.Fail(cli.ExitVerification, fmt.Errorf("the answer is not to be trusted: %w", err))
		}
	}
	return all, nil
}
