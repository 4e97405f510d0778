package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
)

// preferNamedKey replaces the root access key of a dev instance by the one that the environment or a profile names, if
// the instance knows that one. People try policies out that way. An access key for another service is common in an
// environment too, so then the command signs as root and says so.
func (f *ClientFlags) preferNamedKey(ctx context.Context, t *Target, in io.Reader) {
	if t.File == nil || !t.File.isDev || t.KeySource == fromFlags || t.AccessKeyID != t.Known.AccessKeyID || !f.namesKey() {
		return
	}
	named := *t
	named.AccessKeyID = ""
	err := f.findKey(&named, in)
	if err == nil && slices.ContainsFunc(t.File.Regions, func(r ReadyRegion) bool { return r.AccessKeyID == named.AccessKeyID }) {
		return // as meridian dev env sets it
	}
	if err == nil {
		err = named.checkKnown(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, Printable(fmt.Sprintf("Warning: signing as root of the dev region %s: %v", t.Known.ID, err)))
		return
	}
	*t = named
}

// checkKnown fails if the region does not have the target's access key. The command's own call reports other problems.
func (t *Target) checkKnown(ctx context.Context) error {
	s, err := new(Session).With(t)
	if err != nil {
		return err
	}
	defer s.Client.Close()
	_, _, err = s.Account(ctx)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == protocol.CodeInvalidAccessKeyIdNotFound {
		return fmt.Errorf("it does not know the access key %s from %s", t.AccessKeyID, t.KeySource)
	}
	return nil
}
