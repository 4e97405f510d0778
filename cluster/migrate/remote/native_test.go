package remote

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	wire "meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

// fakeNative adds Meridian's batch actions to a fakeRegion.
type fakeNative struct {
	of     *fakeRegion
	mu     sync.Mutex
	keys   map[uint32]*crypto.TransportKey // by version; guarded by mu
	newest uint32                          // the newest version
	// wrongTags makes an import return a wrong checksum for its second row, as if it had received a different data key.
	wrongTags bool
	// changeBlobs tampers with the second ciphertext of each import.
	changeBlobs func(blob []byte) []byte
	calls       map[string]int
	largest     int // size of the largest request body
	reject      func(action string) (status int, code string)
	reportedID  string // overrides the region id in responses
}

func newFakeNativeRegion(t *testing.T, id string, nodes int) *fakeRegion {
	t.Helper()
	c := newFakeRegion(t, id, nodes)
	c.native = &fakeNative{of: c, keys: map[uint32]*crypto.TransportKey{}, calls: map[string]int{}}
	c.native.rotate(t)
	return c
}

// rotate replaces all of the region's transport keys, under which it receives data keys, with a new one.
func (n *fakeNative) rotate(t *testing.T) {
	t.Helper()
	k, err := crypto.GenerateTransportKey()
	if err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.newest++
	n.keys = map[uint32]*crypto.TransportKey{n.newest: k}
}

func (n *fakeNative) serve(w http.ResponseWriter, r *http.Request, action string) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calls[action]++
	n.largest = max(n.largest, len(body))
	response, status, code := n.response(action, r.URL.Query(), body)
	if n.reject != nil {
		if rowErr, why := n.reject(action); rowErr != 0 {
			status, code = rowErr, why
		}
	}
	if code == "" && r.URL.Query().Get("DryRun") == "true" {
		status, code = 412, "DryRunOperationError"
	}
	if code != "" {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]string{"Code": code, "Message": "refused: " + code})
		return
	}
	if action != "GetTransportKey" {
		w.Header().Set("Content-Type", wire.ContentType)
	}
	_, _ = w.Write(response)
}

func (n *fakeNative) response(action string, query url.Values, body []byte) (response []byte, status int, code string) {
	r := wire.NewReader(body)
	version, _ := strconv.Atoi(query.Get("TransportKeyVersion"))
	transfer := crypto.TransferContext{From: query.Get("From"), To: n.of.id, Version: uint32(version), Purpose: crypto.CarriesDataKeys}
	switch action {
	case "GetTransportKey":
		k := n.keys[n.newest].Public()
		response, _ = json.Marshal(map[string]any{
			"RegionId":            cmp.Or(n.reportedID, n.of.id),
			"TransportKeyVersion": n.newest,
			"PublicKey":           k.Bytes(),
			"Fingerprint":         fmt.Sprintf("sha256:%x", k.Fingerprint()),
		})
		return response, 200, ""
	case "ExportDataKeys":
		return n.export(r, query)
	case "ImportDataKeys":
		return n.importRows(r, transfer)
	case "TagDataKeys":
		transfer.Purpose = crypto.CarriesTagKey
		payload, status, code := n.open(r, transfer)
		if code != "" {
			return nil, status, code
		}
		tags := crypto.NewDataKeyTags(payload)
		for index := 0; r.More(); index++ {
			response = n.outcome(response, tags, index, r.Bytes(), r.Bytes(), nil)
		}
		return response, 200, ""
	}
	return nil, 404, "InvalidAction.NotFound"
}

func (n *fakeNative) open(r *wire.Reader, transfer crypto.TransferContext) (payload crypto.Secret, status int, code string) {
	message := r.Message()
	k := n.keys[transfer.Version]
	if k == nil {
		return nil, 400, "InvalidParameter"
	}
	payload, err := k.Open(transfer, message)
	if err != nil {
		return nil, 400, "ParseRequestParameterException"
	}
	return payload, 200, ""
}

// outcome decrypts a ciphertext, and passes the data key to the callback found. It appends to the response either an
// HMAC of the data key, or an error.
func (n *fakeNative) outcome(response []byte, tags *crypto.DataKeyTags, index int, raw, canonical []byte, found func([]byte)) []byte {
	blob, err := crypto.ParseBlob(raw)
	encryptionContext, contextErr := crypto.ParseCanonicalContext(canonical)
	var dataKey []byte
	if err == nil && contextErr == nil {
		dataKey, err = blob.Open(nil, n.of.xaes, encryptionContext)
	}
	if err != nil || contextErr != nil {
		return wire.AppendRowError(response, "InvalidParameter", "it does not open")
	}
	if found != nil {
		found(dataKey)
	}
	return tags.Append(wire.AppendSuccess(response), index, dataKey)
}

func (n *fakeNative) export(r *wire.Reader, query url.Values) (response []byte, status int, code string) {
	public, err := crypto.ParseTransportPublic(r.Bytes())
	if err != nil {
		return nil, 400, "ParseRequestParameterException"
	}
	key := crypto.NewTagKey()
	tags, payload := crypto.NewDataKeyTags(key), []byte(key)
	version, _ := strconv.Atoi(query.Get("TransportKeyVersion"))
	transfer := crypto.TransferContext{From: n.of.id, To: query.Get("To"), Version: uint32(version), Purpose: crypto.CarriesDataKeys}
	if query.Get("Carries") == "tags" {
		transfer.Purpose = crypto.CarriesTagKey
	}
	var outcomes []byte
	rows, index := 0, 0
	for ; r.More(); rows++ {
		outcomes = n.outcome(outcomes, tags, index, r.Bytes(), r.Bytes(), func(dataKey []byte) {
			index++
			if transfer.Purpose == crypto.CarriesDataKeys {
				payload = append(binary.BigEndian.AppendUint16(payload, uint16(len(dataKey))), dataKey...)
			}
		})
	}
	if rows > wire.MaxRows || r.Err() != nil {
		return nil, 400, "ParseRequestParameterException"
	}
	message, err := public.Seal(transfer, payload)
	if err != nil {
		return nil, 500, "InternalFailure"
	}
	return append(wire.AppendMessage(nil, message), outcomes...), 200, ""
}

func (n *fakeNative) importRows(r *wire.Reader, transfer crypto.TransferContext) (response []byte, status int, code string) {
	payload, status, code := n.open(r, transfer)
	if code != "" {
		return nil, status, code
	}
	carried := wire.NewReader(payload)
	tags := crypto.NewDataKeyTags(carried.TagKey())
	for index := 0; r.More(); index++ {
		id, canonical, dataKey := r.KeyID(), r.Bytes(), carried.Bytes()
		encryptionContext, err := crypto.ParseCanonicalContext(canonical)
		if id != n.of.key || err != nil {
			response = wire.AppendRowError(response, "Forbidden.KeyNotFound", "no such key")
			continue
		}
		header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: n.of.id, KeyID: id, VersionID: n.of.version}
		blob, err := crypto.SealBlob(nil, n.of.xaes, header, encryptionContext, dataKey)
		if err != nil {
			return nil, 500, "InternalFailure"
		}
		if n.wrongTags && index == 1 {
			dataKey = []byte("another")
		}
		if n.changeBlobs != nil && index == 1 {
			blob = n.changeBlobs(blob)
		}
		response = wire.AppendBytes(tags.Append(wire.AppendSuccess(response), index, dataKey), blob)
	}
	if r.Err() != nil || carried.More() || carried.Err() != nil {
		return nil, 400, "ParseRequestParameterException"
	}
	return response, 200, ""
}

// opened returns the plaintext of a row.
func (c *fakeRegion) opened(t *testing.T, row *rowfile.Row) string {
	t.Helper()
	plaintext, _, ok := c.open(map[string]string{"CiphertextBlob": base64.StdEncoding.EncodeToString(row.Blob)})
	if !ok {
		t.Fatalf("row %d does not open", row.Number)
	}
	return string(plaintext)
}

func newTestNative(t *testing.T, from, to *fakeRegion) *Native {
	t.Helper()
	mapping, err := ParseMapping(nil)
	if err != nil {
		t.Fatal(err)
	}
	method, err := NewNative(t.Context(), from.region(t), to.region(t), mapping)
	if err != nil {
		t.Fatal(err)
	}
	return method
}

// nativeRows returns n JSON rows with the ids 0 to n-1.
func nativeRows(t *testing.T, from *fakeRegion, n int, dataKey func(i int) string) (rows []string) {
	t.Helper()
	for i := range n {
		rows = append(rows, strings.Replace(from.row(t, dataKey(i), ""), "{", fmt.Sprintf(`{"id":%d,`, i), 1))
	}
	return rows
}

// The "native" migration method, which uses Meridian's batch actions, moves 1,201 rows in three batches. Verification
// must accept the output, and must then find each row that the test changes.
func TestNativeMethodMovesAndVerifiesRows(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 2), newFakeNativeRegion(t, "cn-b", 2)
	method := newTestNative(t, from, to)
	rows := nativeRows(t, from, 1201, func(i int) string { return fmt.Sprint("data key ", i) })
	rows[7] = "broken"
	rows[9] = `{"id":9,"ciphertext":"AAAA"}`
	input := strings.Join(rows, "\n") + "\n"
	dir := memdir.New(t)
	last, err := migrate.Run(t.Context(), testConfig(t, dir, []byte(input), method))
	if err != nil || last.Counts.Moved != 1199 || last.Counts.Failed != 2 {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = 1199, Counts.Failed = 2 and no error", last, err)
	}
	if got := from.native.calls["ExportDataKeys"]; got != 3 {
		t.Errorf("%d calls for 1,201 rows; want 3", got)
	}
	output, err := os.ReadFile(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	read := rowfile.NewJSONLines(bytes.NewReader(output), rowfile.DefaultColumns)
	for i := 0; ; i++ {
		row, err := read.Next()
		if err == io.EOF {
			break
		}
		if err != nil || i == 7 || i == 9 {
			continue
		}
		if got := to.opened(t, row); got != fmt.Sprint("data key ", i) {
			t.Fatalf("row %d holds %q; want %q", i, got, fmt.Sprint("data key ", i))
		}
	}
	verify := func(output string) *Verification {
		pairs := migrate.PairFormats(parseLines(input), parseLines(output))
		v, err := method.Verify(t.Context(), pairs, func() bool { return true }, 3)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	if v := verify(string(output)); v.Rows != 1201 || v.Moved != 1199 || v.Equal != 1199 || len(v.Failures) != 0 {
		t.Errorf("unchanged output: got %+v; want 1199 of 1201 rows moved, and all of those equal", v)
	}
	lines := strings.SplitAfter(string(output), "\n")
	lines[700] = nativeRows(t, to, 701, func(int) string { return "another" })[700] + "\n"
	if v := verify(strings.Join(lines, "")); v.Equal != 1198 || len(v.Failures) != 1 || v.Failures[0].Code != CodeDiffers ||
		v.Failures[0].ID != "700" {
		t.Errorf("one replaced row: got %+v; want 1198 equal rows, and row 700 reported as different", v)
	}
	// Two ciphertexts are replaced, one with too short a value and one with a value too long for a request. Only those
	// two rows may fail.
	lines[300] = `{"id":300,"ciphertext":"AA"}` + "\n"
	lines[400] = `{"id":400,"ciphertext":"` + strings.Repeat("AAAA", 30_000) + `"}` + "\n"
	v := verify(strings.Join(lines, ""))
	codes := map[string]string{}
	for _, f := range v.Failures {
		codes[f.ID] = f.Code
	}
	if v.Moved != 1199 || v.Checked != 1199 || v.Equal != 1196 {
		t.Errorf("%d rows moved, %d compared and %d equal; want 1199, 1199 and 1196", v.Moved, v.Checked, v.Equal)
	}
	if want := map[string]string{"300": rowfile.CodeNoBlob, "400": rowfile.CodeNoBlob, "700": CodeDiffers}; !maps.Equal(codes, want) {
		t.Errorf("the failures by id are %v, want %v", codes, want)
	}
}

// A batch that exceeds the size limit of a request is split into several calls.
func TestNativeMethodSplitsLargeBatches(t *testing.T) {
	t.Parallel()
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	method := newTestNative(t, from, to)
	large := strings.Repeat("k", 6144)
	input := strings.Join(nativeRows(t, from, wire.MaxRows, func(int) string { return large }), "\n") + "\n"
	last, err := migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(input), method))
	if err != nil || last.Counts.Moved != wire.MaxRows {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = %v and no error", last, err, wire.MaxRows)
	}
	if n := from.native.calls["ExportDataKeys"]; n < 3 || from.native.largest > wire.MaxBytes || to.native.largest > wire.MaxBytes {
		t.Errorf("%d calls of up to %d and %d bytes; want at least 3, of at most %d bytes",
			n, from.native.largest, to.native.largest, wire.MaxBytes)
	}
}

// A row fails if the header of its new ciphertext does not name the destination's region and key. It fails even if the
// destination returns the right checksum of the data key.
func TestNativeMethodChecksNewCiphertexts(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func([]byte) []byte{
		// The destination returns no ciphertext, or one with a changed byte in the header's key id or region name.
		"none":        func([]byte) []byte { return nil },
		"another key": func(blob []byte) []byte { blob[len(blob)-len("data key 1")-crypto.Overhead-32] ^= 1; return blob },
		"region":      func(blob []byte) []byte { blob[4] = 'x'; return blob },
	} {
		from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
		to.native.changeBlobs = change
		method := newTestNative(t, from, to)
		rows := nativeRows(t, from, 3, func(i int) string { return fmt.Sprint("data key ", i) })
		dir := memdir.New(t)
		last, err := migrate.Run(t.Context(), testConfig(t, dir, []byte(strings.Join(rows, "\n")+"\n"), method))
		if err != nil || last.Counts.Moved != 2 || last.Counts.Failed != 1 {
			t.Fatalf("%s: Run returned %+v, %v; want Counts.Moved = 2, Counts.Failed = 1 and no error", name, last, err)
		}
		_, history, err := journal.Read(filepath.Join(dir, "journal"))
		if err != nil || len(history.Failures) != 1 || history.Failures[0].Code != CodeDiffers || history.Failures[0].ID != "1" {
			t.Errorf("%s: the journal lists %+v, %v; want only id 1, with the code %s", name, history.Failures, err, CodeDiffers)
		}
	}
}

// Both regions return a tag (a keyed hash) of each data key, so that the client can compare the keys without seeing
// them. Here the destination returns a wrong tag for the row with id 1, and only that row must fail.
func TestNativeMethodComparesTags(t *testing.T) {
	t.Parallel()
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	to.native.wrongTags = true
	method := newTestNative(t, from, to)
	rows := nativeRows(t, from, 3, func(i int) string { return fmt.Sprint("data key ", i) })
	dir := memdir.New(t)
	last, err := migrate.Run(t.Context(), testConfig(t, dir, []byte(strings.Join(rows, "\n")+"\n"), method))
	if err != nil || last.Counts.Moved != 2 || last.Counts.Failed != 1 {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = 2, Counts.Failed = 1 and no error", last, err)
	}
	_, history, err := journal.Read(filepath.Join(dir, "journal"))
	if err != nil || len(history.Failures) != 1 || history.Failures[0].Code != CodeDiffers || history.Failures[0].ID != "1" {
		t.Errorf("the journal lists %+v, %v; want only id 1, with the code %s", history.Failures, err, CodeDiffers)
	}
}

// The source encrypts data keys under the destination's public transport key. If the destination replaces that key,
// both a migration and a verification must fetch the new one and continue.
func TestNativeMethodFetchesARotatedTransportKey(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	method := newTestNative(t, from, to)
	for name, change := range map[string]func(){
		"a newer version": func() { to.native.rotate(t) },
		// A destination that was restored from a backup can create a different key under the same version number.
		"another key of that version": func() { to.native.newest--; to.native.rotate(t) },
	} {
		change()
		rows := nativeRows(t, from, 3, func(i int) string { return fmt.Sprint("data key ", i) })
		input, dir := strings.Join(rows, "\n")+"\n", memdir.New(t)
		last, err := migrate.Run(t.Context(), testConfig(t, dir, []byte(input), method))
		if err != nil || last.Counts.Moved != 3 {
			t.Fatalf("%s: Run returned %+v, %v; want Counts.Moved = 3 and no error", name, last, err)
		}
		output, err := os.ReadFile(filepath.Join(dir, "out"))
		if err != nil {
			t.Fatal(err)
		}
		change()
		pairs := migrate.PairFormats(parseLines(input), parseLines(string(output)))
		v, err := method.Verify(t.Context(), pairs, func() bool { return true }, 3)
		if err != nil || v.Checked != 3 || v.Equal != 3 {
			t.Errorf("%s: Verify returned %+v, %v; want Checked = 3, Equal = 3 and no error", name, v, err)
		}
	}
}

func TestNativeMethodStopsIfAWholeBatchIsRejected(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	method := newTestNative(t, from, to)
	row := nativeRows(t, from, 1, func(int) string { return "data key" })[0] + "\n"
	for _, try := range []struct {
		at     *fakeNative
		action string
		status int
		code   string
	}{
		{from.native, "ExportDataKeys", 403, "Forbidden.ExportNotAllowed"},
		{from.native, "ExportDataKeys", 400, "ParseRequestParameterException"},
		{to.native, "ImportDataKeys", 400, "ParseRequestParameterException"},
	} {
		try.at.reject = func(action string) (int, string) {
			if action == try.action {
				return try.status, try.code
			}
			return 0, ""
		}
		_, err := migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(row), method))
		if err == nil || !strings.Contains(err.Error(), try.code) {
			t.Errorf("%s is rejected: got %v, want an error with %s", try.action, err, try.code)
		}
		try.at.reject = nil
	}
}

func TestNativeMethodNeedsMeridianOnBothSides(t *testing.T) {
	mapping, err := ParseMapping(nil)
	if err != nil {
		t.Fatal(err)
	}
	native, other := newFakeNativeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	for _, sides := range [][2]*fakeRegion{{native, other}, {other, native}} {
		if _, err := NewNative(t.Context(), sides[0].region(t), sides[1].region(t), mapping); !errors.Is(err, ErrNotMeridian) || !strings.Contains(err.Error(), "cn-b") {
			t.Errorf(`%s to %s: NewNative returned %v; want ErrNotMeridian that contains "cn-b"`,
				sides[0].id, sides[1].id, err)
		}
	}
}

// Plan predicts a migration, and groups the rows by their source and destination keys. It must put four valid rows into
// one group, and count a malformed line as failing. If the destination denies imports, it must predict that all four
// fail.
func TestNativePlan(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	method := newTestNative(t, from, to)
	rows := nativeRows(t, from, 4, func(int) string { return strings.Repeat("k", 4096) })
	plan, err := method.Plan(t.Context(), parseLines(strings.Join(rows, "\n")+"\nbroken\n"), nil)
	if err != nil || plan.Rows != 5 || plan.Failing != 1 {
		t.Fatalf("Plan returned %+v, %v; want 5 rows, of which 1 fails", plan, err)
	}
	if g := plan.Groups; len(g) != 1 || g[0].Rows != 4 || g[0].Problem != "" {
		t.Fatalf("the groups are %+v, want one of 4 rows without a problem", g)
	}
	to.native.reject = func(action string) (int, string) {
		if action == "ImportDataKeys" {
			return 403, "Forbidden.NoPermission"
		}
		return 0, ""
	}
	plan, err = method.Plan(t.Context(), parseLines(strings.Join(rows, "\n")), nil)
	if err != nil || plan.Failing != 4 || !strings.Contains(plan.Groups[0].Problem, "Forbidden.NoPermission") {
		t.Errorf("without permission to import: got %+v, %v; want 4 rows to fail with Forbidden.NoPermission", plan, err)
	}
}
