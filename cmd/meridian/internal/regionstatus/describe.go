package regionstatus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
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
	var body struct{ Status string }
	if _, err := s.CallMeridian(ctx, protocol.ActionDescribeStatus, nil, &body); err != nil {
		return Status{}, err
	}
	var report protocol.RegionStatus
	if err := json.Unmarshal([]byte(body.Status), &report); err != nil {
		return Status{}, fmt.Errorf("the response to DescribeStatus is malformed: %w", err)
	}
	if report.Status == nil {
		return Status{}, errors.New("the response to DescribeStatus lacks the node's own status")
	}
	return statusFromOps(&cli.OpsStatus{Status: report.Status, Members: report.Members}), nil
}
