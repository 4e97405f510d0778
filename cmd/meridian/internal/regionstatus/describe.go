package regionstatus

import (
	"context"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// Describe gets the status of all members through the API, so that it needs a permission but no ops listener. Like
// [Target.Fetch], it waits for an election. The result does not say when root's access key was last used.
func Describe(ctx context.Context, s *cli.Session) (Status, error) {
	var err error
	view := awaitElection(ctx, func(ctx context.Context) (view Status) {
		view, err = describeOnce(ctx, s)
		return view
	})
	return view, err
}

func describeOnce(ctx context.Context, s *cli.Session) (Status, error) {
	report, err := fetchReport(ctx, &s.Client)
	if err != nil {
		return Status{}, err
	}
	return statusFromOps(report), nil
}

// fetchReport calls DescribeStatus, and returns its response in the form of an ops listener's.
func fetchReport(ctx context.Context, c *kms.Client) (*protocol.OpsStatus, error) {
	report, err := c.DescribeStatus(ctx)
	if err != nil {
		return nil, err
	}
	return &protocol.OpsStatus{Status: report.Status, Members: report.Members}, nil
}
