package crypt

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store"
)

// Parameters of the batch actions.
var (
	fromParam = actions.ParamSpec{
		Name:     actions.ParamFrom,
		Required: true,
		Max:      crypto.MaxRegionBytes,
		Note:     "source region of the data keys",
	}
	toParam = actions.ParamSpec{
		Name: actions.ParamTo, Required: true, Max: crypto.MaxRegionBytes, Note: "destination region of the data keys",
	}
	carriesParam = actions.ParamSpec{
		Name:    paramCarries,
		Default: carriesDataKeys,
		Enum:    []string{carriesDataKeys, carriesTags},
		Note:    "tags: export only the tags that show whether both regions have the same data keys",
	}
)

const (
	paramCarries = "Carries"

	carriesDataKeys = "data-keys"
	carriesTags     = "tags"
)

// batchCall is a batch action that runs on one view. Rows are processed independently: a problem with a row becomes
// that row's outcome, while a problem with the node or the caller fails the whole call. Methods that return both a
// *wire.Error and an error use the first for the row and the second for the call.
type batchCall struct {
	*actions.CryptoCall
	view    *store.View
	ciphers map[versionCacheKey]cachedCipher
	counts  rowCounts
	tags    *crypto.DataKeyTags
	buffer  []byte // holds one data key; wiped after use
}

// versionCacheKey identifies a key version in a batch's cache. It includes the algorithm from the blob's header,
// because the header is not authenticated yet and one row must not affect the outcome of others.
type versionCacheKey struct {
	key       crypto.KeyID
	version   crypto.VersionID
	algorithm crypto.Algorithm
}

// cachedCipher is the cached result of looking up a key version: its cipher, or the error for all rows that need it.
type cachedCipher struct {
	key    *store.Key
	cipher crypto.Cipher
	err    *wire.Error
}

// runBatch runs a batch action on one view, in a slot of the asymmetric queue. If the view was stale, work runs again
// from the start. The row counts replace the keys in the audit record, and b.tags is wiped after each run.
func runBatch(ctx context.Context, c *actions.Call, work func(*batchCall) error) error {
	return c.RunBatch(ctx, func() error { return runBatchOnView(ctx, c, work) })
}

// runBatchOnView refreshes the caller's identity on a view and runs work on that view. If the view was stale, work runs
// again with an empty cipher cache and new row counts. The counts go into the audit record, and the scratch buffer is
// wiped at the end.
func runBatchOnView(ctx context.Context, c *actions.Call, work func(*batchCall) error) error {
	cc := c.Crypto
	b := &batchCall{CryptoCall: cc, buffer: c.Scratch(protocol.MaxPlaintextBytes)}
	defer func() { clear(b.buffer[:cap(b.buffer)]) }()
	return cc.RunOnView(ctx, func(_ *actions.CryptoCall, v *store.View) error {
		// Start afresh, because keys may be in other states if the work is repeated on a newer view.
		b.view = v
		b.ciphers = map[versionCacheKey]cachedCipher{}
		b.counts = rowCounts{}
		b.DeletedKeys = nil
		defer b.counts.record(c.Record)
		defer func() { b.tags.Wipe() }() // the tags of this attempt
		if err := c.RefreshCaller(v); err != nil {
			return err
		}
		return work(b)
	})
}

// rowError returns err as the row's error or, if the node failed or is overloaded, as the call's error.
func (b *batchCall) rowError(err error) (*wire.Error, error) {
	e, err := b.ItemError(err)
	if err != nil {
		return nil, err
	}
	// a row has no Recommend field and no request ID of its own
	if e.Code == protocol.CodeForbiddenNoPermission {
		e.Message += " " + e.Recommend
	}
	return e, nil
}

// authorizeRow makes encContext the call's encryption context, and checks the permission for one row. The result cannot
// be cached by key, because each row has its own encryption context.
func (b *batchCall) authorizeRow(id crypto.KeyID, encContext crypto.Context) error {
	b.Context.Context = encContext
	return b.AuthorizeKey(b.view, b.Action.Permissions[0].Action, id, "")
}

// decryptionCipher authorizes a row and returns the cipher that decrypts its blob.
func (b *batchCall) decryptionCipher(blob *crypto.Blob, encContext crypto.Context) (crypto.Cipher, *wire.Error, error) {
	err := checkBlobRegion(b.Call, b.view, blob)
	if err == nil {
		err = b.authorizeRow(blob.KeyID, encContext)
	}
	if err != nil {
		rejection, err := b.rowError(err)
		return nil, rejection, err
	}
	name := versionCacheKey{blob.KeyID, blob.VersionID, blob.Algorithm}
	found, ok := b.ciphers[name]
	if !ok {
		b.Blob = *blob
		b.Record.Keys = b.Record.Keys[:0] // the counts replace them, and each new key would search the list
		found.key, found.cipher, err = findDecryptionKey(b.CryptoCall, b.view, b.Action.Permissions[0])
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

// encryptionCipher authorizes a row and returns the cipher of the key's primary version. The row's error, if any, is in
// the result.
func (b *batchCall) encryptionCipher(id crypto.KeyID, encContext crypto.Context) (cachedCipher, error) {
	if err := b.authorizeRow(id, encContext); err != nil {
		rejection, err := b.rowError(err)
		return cachedCipher{err: rejection}, err
	}
	name := versionCacheKey{key: id} // the zero version stands for the primary one
	if found, ok := b.ciphers[name]; ok {
		return found, nil
	}
	found, err := b.findEncryptionCipher(id)
	if err != nil {
		found.err, err = b.rowError(err)
		if err != nil {
			return found, err
		}
	}
	b.ciphers[name] = found
	return found, nil
}

// findEncryptionCipher returns a symmetric key and the cipher of its primary version. It checks the key's state, but no
// permission.
func (b *batchCall) findEncryptionCipher(id crypto.KeyID) (found cachedCipher, err error) {
	found.key, err = b.LoadKey(b.view, id)
	if err != nil {
		return found, err
	}
	if err := checkKey(b.Call, found.key, crypto.KindCipher); err != nil {
		return found, err
	}
	found.cipher, err = b.Config().Backend.Cipher(b.view, found.key, found.key.PrimaryVersion)
	return found, err
}

// readBlobRow reads a row that consists of a blob and its encryption context. The caller must check r.Err, which alone
// tells a truncated body from an invalid row.
func readBlobRow(r *rows.Reader) (blob crypto.Blob, encContext crypto.Context, rejection *wire.Error) {
	raw := r.Bytes()
	canonical := r.Bytes()
	blob, err := crypto.ParseBlob(raw)
	if err != nil {
		return blob, encContext, errInvalidBlob()
	}
	encContext, err = crypto.ParseCanonicalContext(canonical)
	return blob, encContext, actions.ContextParamError("EncryptionContext", err)
}

// decryptRow authorizes a row and decrypts its blob into b.buffer, so the result is valid only until the next row. A
// dry run stops before decrypting.
func (b *batchCall) decryptRow(blob *crypto.Blob, encContext crypto.Context) ([]byte, *wire.Error, error) {
	cipher, rejection, err := b.decryptionCipher(blob, encContext)
	if rejection != nil || err != nil || b.IsDryRun() {
		return nil, rejection, err
	}
	plaintext, err := blob.Open(b.buffer[:0], cipher, encContext)
	if err != nil {
		return nil, errInvalidBlob(), nil
	}
	return plaintext, nil, nil
}

// decryptRows decrypts each row and calls work with the data key or the row's error. The data key is valid only during
// that call. If exported is set, a blob that holds text is rejected. A dry run does not call work, and returns the
// first row error or else ErrDryRun.
func (b *batchCall) decryptRows(
	r *rows.Reader, exported bool, work func(row int, dataKey []byte, rejection *wire.Error),
) error {
	for rows := 0; r.More(); {
		if err := countRow(&rows); err != nil {
			return err
		}
		blob, encContext, rejection := readBlobRow(r)
		if r.Err() != nil {
			break
		}
		if rejection == nil && exported && blob.Text {
			rejection = wire.NewError(protocol.CodeUnsupportedOperation, b.Action.Name, reasonTextBlob)
		}
		var dataKey []byte
		if rejection == nil {
			var err error
			dataKey, rejection, err = b.decryptRow(&blob, encContext)
			if rejection != nil {
				err = b.NoteRejectedRow(b.view, blob.KeyID, encContext, rejection)
			}
			if err != nil {
				return err
			}
		}
		if blob.Region != "" { // otherwise the blob could not be parsed and names no key
			b.counts.count(blob.KeyID, blob.VersionID, rejection)
		}
		switch {
		case !b.IsDryRun():
			work(rows-1, dataKey, rejection)
		case rejection != nil:
			return rejection
		}
	}
	return b.finish(r)
}

// finish checks that the body was well formed. For a dry run it then returns ErrDryRun.
func (b *batchCall) finish(r *rows.Reader) error {
	switch {
	case r.Err() != nil:
		return actions.ErrMalformedRows()
	case b.IsDryRun():
		return actions.ErrDryRun()
	}
	return nil
}

// countRow increments *rows and enforces the limit of rows in a body.
func countRow(items *int) error {
	*items++
	if *items > rows.MaxRows {
		return wire.Malformed("the body has more than " + actions.Decimal(rows.MaxRows) + " rows")
	}
	return nil
}

// rowCounts counts the rows of a batch by key, for the audit record.
type rowCounts map[crypto.KeyID][]audit.KeyUse

// count counts one row. A successful row is counted for its key version, and a rejected row for the key's first entry.
func (t rowCounts) count(key crypto.KeyID, version crypto.VersionID, rejection *wire.Error) {
	uses := t[key]
	at := slices.IndexFunc(uses, func(u audit.KeyUse) bool {
		return rejection != nil || u.Version == version || u.Version.IsZero()
	})
	if at < 0 {
		at = len(uses)
		uses = append(uses, audit.KeyUse{Key: key})
		t[key] = uses
	}
	if rejection != nil {
		uses[at].Rejected++
	} else {
		uses[at].Version = version
		uses[at].Rows++
	}
}

// record replaces the keys of an audit record with the counts, sorted by key ID.
func (t rowCounts) record(r *audit.PendingRecord) {
	r.Batch = true
	r.Keys = slices.Grow(r.Keys[:0], len(t))
	byID := func(a, b crypto.KeyID) int { return bytes.Compare(a[:], b[:]) }
	for _, key := range slices.SortedFunc(maps.Keys(t), byID) {
		r.Keys = append(r.Keys, t[key]...)
	}
}
