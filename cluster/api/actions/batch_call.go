package actions

import (
	"context"
	"errors"
	"net/http"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// batchCall is a batch action on one view of the state. Rows are judged one by one: what is wrong with one is its outcome
// and stops no other. What is wrong with the node or the caller is the answer to the whole call.
type batchCall struct {
	*cryptoCall
	view    *store.View
	ciphers map[versionName]readyRow
	tally   rowTally
	tags    *crypto.DataKeyTags
	room    []byte // for one data key, wiped after use
}

// versionName names a key version, and readyRow is what was found of it for all rows that need it. What the header of a
// blob says of the algorithm is part of the name: nobody vouches for it, and one row must not decide for the others.
type versionName struct {
	key       crypto.KeyID
	version   crypto.VersionID
	algorithm crypto.Algorithm
}

type readyRow struct {
	key    *store.Key
	cipher crypto.Cipher
	err    *wire.Error
}

// onRows does a batch action on one view of the state.
func (c *Call) onRows(ctx context.Context, work func(*batchCall) error) error {
	return c.largeRead(ctx, func() error { return c.doRows(ctx, work) })
}

func (c *Call) doRows(ctx context.Context, work func(*batchCall) error) error {
	w := c.crypto
	b := &batchCall{cryptoCall: w, room: c.Scratch(protocol.MaxPlaintext)}
	defer func() { clear(b.room[:cap(b.room)]) }()
	return w.onOneView(ctx, func(_ *cryptoCall, v *store.View) error {
		// A second view may show keys in other states.
		b.view = v
		b.ciphers = map[versionName]readyRow{}
		b.tally = rowTally{}
		defer b.tally.record(c.Record)
		defer func() { b.tags.Wipe() }() // those of this try
		if err := c.confirmCaller(v); err != nil {
			return err
		}
		return work(b)
	})
}

// rowError tells what is wrong with a row apart from what is wrong with the node, which is returned as it is.
func (b *batchCall) rowError(err error) (*wire.Error, error) {
	e := apiError(b.Call, err)
	if e.Status >= http.StatusInternalServerError || e.Status == http.StatusTooManyRequests {
		return nil, err
	}
	if e.Code == protocol.CodeForbiddenNoPermission { // a row has no Recommend, and no request id of its own
		e.Message += " " + e.Recommend
	}
	return e, nil
}

// authorizeRow comes before anything that rows of one key share, for each has its own context.
func (b *batchCall) authorizeRow(id crypto.KeyID, sealing crypto.Context) error {
	b.context.Context = sealing
	return b.authorizeKey(b.view, b.Action.Permissions[0].Action, id, "")
}

// opening returns the cipher that opens a blob, with the refusal of its row if there is none.
func (b *batchCall) opening(blob *crypto.Blob, sealing crypto.Context) (crypto.Cipher, *wire.Error, error) {
	err := b.ownBlob(blob)
	if err == nil {
		err = b.authorizeRow(blob.KeyID, sealing)
	}
	if err != nil {
		refused, err := b.rowError(err)
		return nil, refused, err
	}
	name := versionName{blob.KeyID, blob.VersionID, blob.Algorithm}
	found, ok := b.ciphers[name]
	if !ok {
		b.blob = *blob
		found.key, found.cipher, err = b.openingKey(b.view, b.Action.Permissions[0])
		if err != nil {
			found.err, err = b.rowError(err)
			if err != nil {
				return nil, nil, err
			}
		}
		b.ciphers[name] = found
	}
	return found.cipher, found.err, nil
}

// sealing returns the cipher of the primary version of a key, with the refusal of its row if there is none.
func (b *batchCall) sealing(id crypto.KeyID, sealing crypto.Context) (readyRow, error) {
	if err := b.authorizeRow(id, sealing); err != nil {
		refused, err := b.rowError(err)
		return readyRow{err: refused}, err
	}
	name := versionName{key: id} // under which no blob's version is
	if found, ok := b.ciphers[name]; ok {
		return found, nil
	}
	found, err := b.findSealing(id)
	if err != nil {
		found.err, err = b.rowError(err)
		if err != nil {
			return found, err
		}
	}
	b.ciphers[name] = found
	return found, nil
}

func (b *batchCall) findSealing(id crypto.KeyID) (found readyRow, err error) {
	found.key, err = b.existingKey(b.view, id)
	if err != nil {
		return found, err
	}
	if err := b.checkKey(found.key); err != nil {
		return found, err
	}
	found.cipher, err = b.service.cfg.Backend.Cipher(b.view, found.key, found.key.PrimaryVersion)
	return found, err
}

// sealedRow reads a row with a blob and its context.
func sealedRow(r *batch.Reader) (blob crypto.Blob, sealing crypto.Context, refused *wire.Error) {
	raw := r.Bytes()
	canonical := r.Bytes()
	blob, err := crypto.ParseBlob(raw)
	if err != nil {
		return blob, sealing, errBlob()
	}
	sealing, err = crypto.ParseCanonicalContext(canonical)
	return blob, sealing, contextRefusal("EncryptionContext", err)
}

// openRow opens a blob of a row into the room for one data key. A dry run stops short of that.
func (b *batchCall) openRow(blob *crypto.Blob, sealing crypto.Context) ([]byte, *wire.Error, error) {
	x, refused, err := b.opening(blob, sealing)
	if refused != nil || err != nil || b.dryRun() {
		return nil, refused, err
	}
	plaintext, err := blob.Open(b.room[:0], x, sealing)
	if err != nil {
		return nil, errBlob(), nil
	}
	return plaintext, nil, nil
}

// openRows hands the data key of each row with a blob to work, or why the row was refused: also a text, if what is opened is
// carried away. Of a dry run the first refusal is the answer to the whole call.
func (b *batchCall) openRows(r *batch.Reader, carried bool, work func(row int, dataKey []byte, refused *wire.Error)) error {
	for rows := 0; r.More(); {
		if err := countRow(&rows); err != nil {
			return err
		}
		blob, sealing, refused := sealedRow(r)
		if r.Err() != nil {
			break
		}
		if refused == nil && carried && blob.Text {
			refused = wire.NewError(protocol.CodeUnsupportedOperation, b.Action.Name, holdsText)
		}
		var dataKey []byte
		if refused == nil {
			var err error
			dataKey, refused, err = b.openRow(&blob, sealing)
			if err != nil {
				return err
			}
		}
		if blob.Region != "" { // else it names no key
			b.tally.count(blob.KeyID, blob.VersionID, refused)
		}
		switch {
		case !b.dryRun():
			work(rows-1, dataKey, refused)
		case refused != nil:
			return refused
		}
	}
	return b.finish(r)
}

// finish ends a batch: a dry run that came so far would have succeeded.
func (b *batchCall) finish(r *batch.Reader) error {
	switch {
	case r.Err() != nil:
		return errMalformedRows()
	case b.dryRun():
		return errDryRun()
	}
	return nil
}

// countRow counts the rows of a body.
func countRow(rows *int) error {
	*rows++
	if *rows > batch.MaxRows {
		return wire.Unreadable("the body has more than " + decimal(batch.MaxRows) + " rows")
	}
	return nil
}

// errMalformedRows says that a body is not of the form that the action takes.
func errMalformedRows() *wire.Error { return wire.Unreadable("the body is cut short or malformed") }

func (c *Call) transportVersion() uint32 { return uint32(c.integer(paramTransportVersion)) }

// openMessage opens what another region sealed for this one.
func (c *Call) openMessage(v *store.View, r *batch.Reader, purpose crypto.JourneyPurpose) (crypto.Secret, error) {
	message := r.Message()
	if r.Err() != nil {
		return nil, errMalformedRows()
	}
	k, err := c.service.cfg.Backend.TransportKey(v, c.transportVersion())
	if errors.Is(err, store.ErrNoTransportKey) {
		return nil, wire.Invalid(paramTransportVersion, "this region has no such transport key any more, or never had: ask for the newest")
	}
	if err != nil {
		return nil, err
	}
	journey := crypto.Journey{From: c.Params.Value(paramFrom), To: c.service.cfg.RegionID, Version: c.transportVersion(), Purpose: purpose}
	plaintext, err := k.Open(journey, message)
	if err != nil {
		return nil, wire.Unreadable("the message does not open under the transport key: it is damaged, of another region, or for another one or another version")
	}
	return plaintext, nil
}
