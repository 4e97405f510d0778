package jobs

import (
	"fmt"

	"meridian/store"
	"meridian/store/storepb"
)

// EnsureTransportKey creates the region's first transport key, unless one exists or the node is sealed.
func (j *Jobs) EnsureTransportKey() error {
	if j.Keys.Sealed() {
		return nil
	}
	keys, err := store.FromView(j.Store, (*store.View).TransportKeys)
	if err != nil || len(keys) > 0 {
		return err
	}
	command, err := j.Keys.NewTransportKey(0)
	if err != nil {
		return err
	}
	result, err := j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_AddTransportKey{AddTransportKey: command}})
	switch {
	case err != nil:
		return fmt.Errorf("creating the transport key: %w", err)
	case result.Code == storepb.Code_OK:
		j.Logger.Info("transport key created", "version", result.TransportVersion)
	// PRIMARY_CHANGED means that a concurrent command created it
	case result.Code != storepb.Code_PRIMARY_CHANGED:
		return fmt.Errorf("creating the transport key: %s %s", result.Code, result.What)
	}
	return nil
}
