package store

import (
	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Node returns the registration of a node id, or false if the id is not registered.
func (v *View) Node(id string) (NodeRecord, bool, error) {
	if id == "" {
		return NodeRecord{}, false, nil
	}
	r := new(storepb.NodeRecord)
	found, err := v.loadRecord(record.Nodes, []byte(id), r)
	if err != nil || !found {
		return NodeRecord{}, false, err
	}
	return NodeRecord{Incarnation: r.Incarnation, Registered: timeFromMs(r.RegisteredMs)}, true, nil
}

// Configuration returns the latest applied Raft configuration and the index of its log entry. It returns 0 and nil if
// no configuration was applied.
func (v *View) Configuration() (index uint64, data []byte, err error) {
	r := new(storepb.ConfigurationRecord)
	if _, err := v.loadRecord(record.Meta, record.MetaConfiguration, r); err != nil {
		return 0, nil, err
	}
	return r.Index, r.Data, nil
}

// loadRecord decodes one record into m and reports whether the record exists. A panic on a corrupt page is returned as
// ErrCorrupt.
func (v *View) loadRecord(id record.Bucket, key []byte, m proto.Message) (found bool, err error) {
	err = catchCorruption(func() error {
		t, err := v.table(id)
		if err != nil {
			return err
		}
		found, err = t.load(key, m)
		return err
	})
	return found, err
}
