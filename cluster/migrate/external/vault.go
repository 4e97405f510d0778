package external

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"meridian/cluster/keys/transit"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto/blobtext"
)

// vault is the transit secrets engine of Vault or OpenBao.
type vault struct {
	cfg         Config
	service     *remote.Service
	client      transit.Client
	transport   *http.Transport
	key         string // for rows that name none; may be empty
	description string
	address     string // identifies the installation, even if the calls go to an agent

	rowsPerCall atomic.Int64 // vaultRowsPerCall, or fewer if the server has lower limits

	keys sync.Map // name -> func() (transit.Key, error); only keys that have decrypted a row
	// Each kind of warning appears once, because a run may have a key for each tenant.
	warnedUnread, warnedConvergent, warnedIgnored, warnedAbsent, warnedEntry sync.Once
}

const (
	// vaultRowsPerCall fits OpenBao's default of 1,000 JSON strings in a request. A row has three names and values.
	vaultRowsPerCall = 160
	// maxVaultOverhead is more than any of Vault's ciphers adds to a large plaintext.
	maxVaultOverhead = 64
	// maxVaultResponseBytes leaves room for a full batch of the largest plaintexts, or of long messages.
	maxVaultResponseBytes = vaultRowsPerCall * 2 * protocol.MaxPlaintextBytes
	// codeVault is the error code of a row that Vault has rejected. Vault has no codes of its own.
	codeVault = "VaultRejected"
)

// vaultKeyName matches the names that Vault allows. No such name can leave the secrets engine's path.
var vaultKeyName = regexp.MustCompile(`^\w([\w.-]*\w)?$`)

func isVaultKeyName(name string) bool {
	const maxBytes = 256
	return len(name) <= maxBytes && vaultKeyName.MatchString(name)
}

// openVault opens the secrets engine of a path MOUNT/KEY, or MOUNT/ if every row names its key.
func openVault(cfg Config, path string) (*vault, error) {
	slash := strings.LastIndexByte(path, '/')
	mount := path[:max(slash, 0)]
	v := &vault{cfg: cfg, key: path[slash+1:]}
	isOdd := func(part string) bool { return part == "" || part == "." || part == ".." }
	if slices.ContainsFunc(strings.Split(mount, "/"), isOdd) || v.key != "" && !isVaultKeyName(v.key) {
		return nil, errors.New("want vault:MOUNT/KEY, such as vault:transit/orders")
	}
	v.rowsPerCall.Store(vaultRowsPerCall)
	variable, address := vaultVariable("ADDR")
	v.address = address
	if agentVariable, agent := vaultVariable("AGENT_ADDR"); agent != "" {
		variable = agentVariable
		address = agent
		v.address = cmp.Or(v.address, agent)
	}
	if address == "" {
		return nil, fmt.Errorf("%w: set VAULT_ADDR to the address of Vault or OpenBao", ErrNotConfigured)
	}
	token, origin, err := readVaultToken()
	if err != nil {
		return nil, err
	}
	v.transport, err = newVaultTransport(cfg)
	if err != nil {
		return nil, err
	}
	baseURL, err := routeToVault(cfg, v.transport, address)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", variable, err)
	}
	v.service = remote.NewService(cfg.Name, address)
	v.client = transit.Client{
		Address: baseURL, Mount: mount, Token: token, Transport: v.transport, MaxResponseBytes: maxVaultResponseBytes,
	}
	v.description = fmt.Sprintf("%s (from %s), with %s", address, variable, origin)
	_, v.client.Namespace = vaultVariable("NAMESPACE")
	if v.client.Namespace != "" {
		v.description += ", in the namespace " + v.client.Namespace
	}
	return v, nil
}

func (v *vault) Service() *remote.Service { return v.service }
func (v *vault) Realm() string            { return rowfile.VaultPrefix + url.PathEscape(v.client.Mount) }
func (v *vault) RowsPerCall() int         { return int(v.rowsPerCall.Load()) }
func (v *vault) Describe() string         { return v.description }
func (v *vault) Close()                   { v.transport.CloseIdleConnections() }

func (v *vault) Address() string {
	return strings.TrimSpace(strings.TrimRight(v.address, "/") + " " + strings.Trim(v.client.Namespace, "/"))
}

func (v *vault) IsCredential(name, value string) bool {
	names := []string{"VAULT_TOKEN", "BAO_TOKEN", "VAULT_CLIENT_KEY", "BAO_CLIENT_KEY", "VAULT_SECRET_ID", "BAO_SECRET_ID"}
	return slices.Contains(names, name) || value != "" && strings.TrimSpace(value) == v.client.Token
}

// Names returns the key's name, since Vault has no aliases.
func (v *vault) Names(_ context.Context, key string, _ bool) ([]string, error) {
	return []string{key}, nil
}

// Check looks at the default key. A token that may only decrypt passes.
func (v *vault) Check(ctx context.Context) error {
	if v.key == "" {
		return nil
	}
	err := v.CheckKey(ctx, remote.SourceKey{Name: v.key})
	rowErr, concernsKey := errors.AsType[*rowfile.RowError](err)
	switch {
	case concernsKey && rowErr.Code != remote.CodeDenied:
		return &remote.SourceError{Status: http.StatusNotFound, Err: fmt.Errorf("%s: %s", v.cfg.Name, rowErr.Reason)}
	case concernsKey:
		return nil
	case err != nil && strings.HasSuffix(v.client.Mount, "/keys"):
		return fmt.Errorf("%w; leave out keys/, as in vault:transit/orders", err)
	}
	return err
}

func (v *vault) CheckKey(ctx context.Context, key remote.SourceKey) error {
	k, err := v.readKey(ctx, key.Name)
	version, _ := strconv.Atoi(key.Version) // 0 if no version is asked about
	switch {
	case err != nil:
		return err
	case k.SoftDeleted:
		return rowfile.RowErrorf(codeVault, "the key is soft-deleted")
	case !k.SupportsDecryption:
		return rowfile.RowErrorf(codeVault, "the key has the type %s, which does not decrypt", k.Type)
	case version > 0 && (version < k.MinDecryptionVersion || version > k.LatestVersion):
		return rowfile.RowErrorf(
			codeVault, "the key decrypts only versions %d to %d", k.MinDecryptionVersion, k.LatestVersion,
		)
	}
	return nil
}

func (v *vault) readKey(ctx context.Context, name string) (k transit.Key, err error) {
	err = v.call(ctx, "keys/"+name, func(ctx context.Context) (err error) {
		k, err = v.client.ReadKey(ctx, name)
		return err
	})
	failure, ok := errors.AsType[*transit.Error](err)
	if ok && *failure == (transit.Error{Status: http.StatusNotFound}) {
		return k, rowfile.RowErrorf(codeVault, "the key does not exist")
	}
	return k, err
}

func (v *vault) KeyOf(row *rowfile.Row) (remote.SourceKey, *rowfile.RowError) {
	header, ok := blobtext.ParseVault(row.Blob)
	name := cmp.Or(strings.TrimPrefix(row.SourceKey, v.client.Mount+"/"), v.key)
	switch {
	case !ok:
		return remote.SourceKey{}, rowfile.RowErrorf(
			rowfile.CodeNoBlob,
			"the value is neither a ciphertext of Vault (vault:v1:...) nor under a key of the destination; %s",
			EnvelopeAdvice,
		)
	case name == "":
		return remote.SourceKey{}, rowfile.RowErrorf(rowfile.CodeNoSource, "neither the row nor --from names a source key")
	case name != v.key && !isVaultKeyName(name):
		return remote.SourceKey{}, rowfile.RowErrorf(
			rowfile.CodeNoSource, "the row's source key is not the name of a key in %s", v.client.Mount,
		)
	}
	key := remote.SourceKey{Name: name, Version: strconv.Itoa(header.Version)}
	if header.Bytes > protocol.MaxPlaintextBytes+maxVaultOverhead {
		return key, remote.ErrTooLarge()
	}
	return key, nil
}

// itemOf returns a row as Vault takes it. The other entries of its encryption context concern only Meridian.
func (v *vault) itemOf(row *rowfile.Row) (transit.Item, *rowfile.RowError) {
	item := transit.Item{Ciphertext: string(row.Blob)}
	for _, pair := range row.Context.Pairs() {
		switch pair.Name {
		case rowfile.VaultContext:
			item.Context = pair.Value
		case rowfile.VaultAssociatedData:
			item.AssociatedData = pair.Value
		default:
			v.warnedEntry.Do(func() {
				v.cfg.WarnOfMove(
					"Vault cannot confirm the entry %q of the encryption context, which the new ciphertexts need. "+
						"Vault's own parameters are %s and %s.",
					pair.Name, rowfile.VaultContext, rowfile.VaultAssociatedData,
				)
			})
			continue
		}
		// Vault accepts other spellings too, but the application would not compute them.
		value, _ := base64.StdEncoding.DecodeString(pair.Value)
		if len(value) == 0 || base64.StdEncoding.EncodeToString(value) != pair.Value {
			return item, rowfile.RowErrorf(
				rowfile.CodeContext, "%s must be standard Base64 on one line, and must be left out if it is empty", pair.Name,
			)
		}
	}
	return item, nil
}

// vaultBatch identifies the rows that can share a call.
type vaultBatch struct {
	key        string
	hasContext bool
}

func (v *vault) Decrypt(ctx context.Context, rows []*rowfile.Row) (remote.Results, error) {
	results := make(remote.Results, len(rows))
	items := make([]transit.Item, len(rows))
	batches := map[vaultBatch][]int{}
	for i, row := range rows {
		r := &results[i]
		r.Key, r.Err = v.KeyOf(row)
		if r.Err == nil {
			items[i], r.Err = v.itemOf(row)
		}
		if r.Err == nil {
			batch := vaultBatch{r.Key.Name, items[i].Context != ""}
			batches[batch] = append(batches[batch], i)
		}
	}
	for batch, indexes := range batches {
		if err := v.decryptBatch(ctx, batch, indexes, items, results); err != nil {
			return results, err
		}
	}
	return results, nil
}

// decryptBatch decrypts the items with the given indexes, and stores their results. It halves a request that the server
// rejects as a whole. Later batches keep the smaller size, unless a single row has turned out to be the cause.
func (v *vault) decryptBatch(
	ctx context.Context, batch vaultBatch, indexes []int, items []transit.Item, results remote.Results,
) error {
	if err := v.service.AwaitRate(ctx, len(indexes)); err != nil {
		return err
	}
	size := v.RowsPerCall()
	keepsSize := true
	for rest := indexes; len(rest) > 0; {
		part := rest[:min(size, len(rest))]
		mayBeTooLarge, err := v.decryptPart(ctx, batch.key, part, items, results)
		if mayBeTooLarge && len(part) > 1 {
			size = len(part) / 2
			continue
		}
		rowErr, err := remote.SplitRowError(err)
		if err != nil {
			return err
		}
		if rowErr != nil {
			keepsSize = false
			for _, i := range part {
				results[i].Err = rowErr
			}
		}
		rest = rest[len(part):]
	}
	if keepsSize && size < v.RowsPerCall() {
		v.rowsPerCall.Store(int64(size))
	}
	if !slices.ContainsFunc(indexes, func(i int) bool { return results[i].Err == nil }) {
		return nil
	}
	return v.warnOfKey(ctx, batch)
}

// decryptPart sends the items with the given indexes in one request, and stores their results unless the request fails.
func (v *vault) decryptPart(
	ctx context.Context, key string, indexes []int, items []transit.Item, results remote.Results,
) (mayBeTooLarge bool, err error) {
	sent := make([]transit.Item, len(indexes))
	for at, i := range indexes {
		sent[at] = items[i]
	}
	var decrypted []transit.Result
	err = v.call(ctx, "decrypt/"+key, func(ctx context.Context) (err error) {
		decrypted, err = v.client.DecryptBatch(ctx, key, sent)
		mayBeTooLarge = mayConcernSize(err)
		return err
	})
	for at, result := range decrypted {
		if result.Error != "" {
			results[indexes[at]].Err = rejectionOf(result.Error)
		} else {
			results[indexes[at]].Data = result.Plaintext
		}
	}
	return mayBeTooLarge, err
}

// mayConcernSize reports whether a smaller request might succeed. Servers and proxies word their limits differently, so
// any status 400 counts, except for a missing key.
func mayConcernSize(err error) bool {
	failure, ok := errors.AsType[*transit.Error](err)
	if !ok || strings.HasSuffix(failure.Reason, "key not found") {
		return false
	}
	return failure.Status == http.StatusBadRequest || failure.TooLarge()
}

// rejectionOf returns the error of a row for which Vault has returned a message.
func rejectionOf(message string) *rowfile.RowError {
	if strings.HasSuffix(message, "message authentication failed") {
		message += ", so the key, the context or the associated data is wrong"
	}
	return &rowfile.RowError{Code: codeVault, Reason: message}
}

// warnOfKey warns if the new ciphertexts of a batch behave differently from the old ones.
func (v *vault) warnOfKey(ctx context.Context, batch vaultBatch) error {
	read, _ := v.keys.LoadOrStore(batch.key, sync.OnceValues(func() (transit.Key, error) {
		return v.readKey(ctx, batch.key)
	}))
	k, err := read.(func() (transit.Key, error))()
	rowErr, err := remote.SplitRowError(err)
	warn := func(once *sync.Once, text string) { once.Do(func() { v.cfg.WarnOfMove(text, batch.key) }) }
	switch {
	case err != nil:
		return err
	case rowErr != nil:
		warn(&v.warnedUnread, "The token cannot read Vault's key %s, so it was not checked whether the key is convergent, "+
			"or ignores the rows' contexts.")
	case k.Convergent:
		warn(&v.warnedConvergent, "Vault's key %s is convergent, and Meridian's keys are not. Equal ciphertexts will "+
			"differ after the move, so searches, joins and unique indexes on them stop working.")
	case batch.hasContext && !k.Derived:
		warn(&v.warnedIgnored, "Vault's key %s is not derived, so Vault ignores the rows' contexts and cannot confirm "+
			"them. The new ciphertexts need exactly these values as "+rowfile.VaultContext+".")
	case !k.Derived:
		warn(&v.warnedAbsent, "Vault's key %s is not derived, so Vault ignores any context that the application sends. "+
			"Rows without a context get new ciphertexts that decrypt only without "+rowfile.VaultContext+".")
	}
	return nil
}

// call makes a call with retries. It returns a RowError if Vault rejects the request itself, or denies the path to a
// token that is still valid. Vault responds with status 403 to an expired token too, so the token is then looked up.
func (v *vault) call(ctx context.Context, path string, do func(context.Context) error) error {
	err := v.retry(ctx, do)
	failure, ok := errors.AsType[*transit.Error](err)
	switch {
	case !ok:
		return err
	case failure.TooLarge():
		return rowfile.RowErrorf(codeVault, "the request exceeds a limit of the server: %v", failure)
	case failure.Status == http.StatusBadRequest && failure.Reason != "":
		return &rowfile.RowError{Code: codeVault, Reason: failure.Reason}
	case failure.Status != http.StatusForbidden:
		return err
	}
	path = v.client.Mount + "/" + path
	lookupErr := v.retry(ctx, v.client.CheckToken)
	if lookupErr == nil {
		return rowfile.RowErrorf(remote.CodeDenied, "the token's policies do not allow %s", path)
	}
	if lookup, ok := errors.AsType[*transit.Error](lookupErr); !ok || lookup.Status != http.StatusForbidden {
		return lookupErr
	}
	cause := `so the token has expired, is wrong or lacks the policy "default"; log in to Vault again`
	if v.client.Token == "" {
		cause = "and no token was found in VAULT_TOKEN or ~/.vault-token"
	}
	return &remote.SourceError{Status: http.StatusForbidden, Err: fmt.Errorf(
		"%s: Vault denies %s and auth/token/lookup-self, %s. With a token helper, set VAULT_TOKEN=$(vault print token)",
		v.cfg.Name, path, cause,
	)}
}

// errStandby replaces the client's advice to use another address, with which a run could not be resumed.
var errStandby = errors.New(
	"HTTP status 307: the server is a standby that does not forward requests now, and redirects are not followed",
)

// retry repeats a call while Vault is unreachable, sealed, throttling or changing its leader. A standby redirects until
// it can forward to the new leader. Following the redirect would send the token to a host that the user has not named.
func (v *vault) retry(ctx context.Context, do func(context.Context) error) error {
	return v.service.Retry(ctx, func(int) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, v.cfg.Timeout)
		defer cancel()
		err := do(ctx)
		failure, ok := errors.AsType[*transit.Error](err)
		switch {
		case ok && failure.Status == http.StatusPreconditionFailed: // a standby lags behind
			return "", &remote.SourceError{Status: http.StatusServiceUnavailable, Err: err}
		case ok && failure.Status == http.StatusTemporaryRedirect:
			return "", &remote.SourceError{Status: http.StatusServiceUnavailable, Err: errStandby}
		case ok && failure.TooLarge():
			return "", &remote.SourceError{Status: http.StatusRequestEntityTooLarge, Err: err}
		case ok:
			return "", &remote.SourceError{Status: failure.Status, Err: err}
		case errors.Is(err, transit.ErrMalformed):
			return "", &remote.SourceError{Err: err}
		}
		return "", err
	})
}
