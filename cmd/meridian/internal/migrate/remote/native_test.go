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

	wire "meridian/cluster/api/batch"
	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

// fakeNative is what a cloud needs to serve the batch actions as package batch describes them.
type fakeNative struct {
	of   *fakeRegion
	mu   sync.Mutex
	keys map[uint32]*crypto.TransportKey // by version; guarded by mu
	most uint32                          // the newest version
	// wrongTags makes the tags of imports those of other data keys.
	wrongTags bool
	// changeBlobs changes what imports answer.
	changeBlobs func(blob []byte) []byte
	calls       map[string]int
	largest     int // body of a request, in bytes
	refuse      func(action string) (status int, code string)
	calledSelf  string // region that it calls itself; the cloud's if empty
}

func newFakeNativeRegion(t *testing.T, id string, nodes int) *fakeRegion {
	t.Helper()
	c := newFakeRegion(t, id, nodes)
	c.native = &fakeNative{of: c, keys: map[uint32]*crypto.TransportKey{}, calls: map[string]int{}}
	c.native.rotate(t)
	return c
}

// rotate makes a new transport key, and forgets the others.
func (n *fakeNative) rotate(t *testing.T) {
	t.Helper()
	k, err := crypto.GenerateTransportKey()
	if err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.most++
	n.keys = map[uint32]*crypto.TransportKey{n.most: k}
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
	answer, status, code := n.answer(action, r.URL.Query(), body)
	if n.refuse != nil {
		if rowErr, why := n.refuse(action); rowErr != 0 {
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
	_, _ = w.Write(answer)
}

func (n *fakeNative) answer(action string, query url.Values, body []byte) (answer []byte, status int, code string) {
	r := wire.NewReader(body)
	version, _ := strconv.Atoi(query.Get("TransportKeyVersion"))
	journey := crypto.TransferContext{From: query.Get("From"), To: n.of.id, Version: uint32(version), Purpose: crypto.CarriesDataKeys}
	switch action {
	case "GetTransportKey":
		k := n.keys[n.most].Public()
		answer, _ = json.Marshal(map[string]any{"RegionId": cmp.Or(n.calledSelf, n.of.id), "TransportKeyVersion": n.most, "PublicKey": k.Bytes(), "Fingerprint": fmt.Sprintf("sha256:%x", k.Fingerprint())})
		return answer, 200, ""
	case "ExportDataKeys":
		return n.export(r, query)
	case "ImportDataKeys":
		return n.importRows(r, journey)
	case "TagDataKeys":
		journey.Purpose = crypto.CarriesTagKey
		inside, status, code := n.open(r, journey)
		if code != "" {
			return nil, status, code
		}
		tags := crypto.NewDataKeyTags(inside)
		for place := 0; r.More(); place++ {
			answer = n.outcome(answer, tags, place, r.Bytes(), r.Bytes(), nil)
		}
		return answer, 200, ""
	}
	return nil, 404, "InvalidAction.NotFound"
}

func (n *fakeNative) open(r *wire.Reader, journey crypto.TransferContext) (inside crypto.Secret, status int, code string) {
	message := r.Message()
	k := n.keys[journey.Version]
	if k == nil {
		return nil, 400, "InvalidParameter"
	}
	inside, err := k.Open(journey, message)
	if err != nil {
		return nil, 400, "ParseRequestParameterException"
	}
	return inside, 200, ""
}

// outcome opens a blob and appends its outcome; found gets what it holds.
func (n *fakeNative) outcome(answer []byte, tags *crypto.DataKeyTags, place int, raw, canonical []byte, found func([]byte)) []byte {
	blob, err := crypto.ParseBlob(raw)
	sealing, contextErr := crypto.ParseCanonicalContext(canonical)
	var dataKey []byte
	if err == nil && contextErr == nil {
		dataKey, err = blob.Open(nil, n.of.xaes, sealing)
	}
	if err != nil || contextErr != nil {
		return wire.AppendRowError(answer, "InvalidParameter", "it does not open")
	}
	if found != nil {
		found(dataKey)
	}
	return tags.Append(wire.AppendSuccess(answer), place, dataKey)
}

func (n *fakeNative) export(r *wire.Reader, query url.Values) (answer []byte, status int, code string) {
	public, err := crypto.ParseTransportPublic(r.Bytes())
	if err != nil {
		return nil, 400, "ParseRequestParameterException"
	}
	key := crypto.NewTagKey()
	tags, inside := crypto.NewDataKeyTags(key), []byte(key)
	version, _ := strconv.Atoi(query.Get("TransportKeyVersion"))
	journey := crypto.TransferContext{From: n.of.id, To: query.Get("To"), Version: uint32(version), Purpose: crypto.CarriesDataKeys}
	if query.Get("Carries") == "tags" {
		journey.Purpose = crypto.CarriesTagKey
	}
	var outcomes []byte
	rows, place := 0, 0
	for ; r.More(); rows++ {
		outcomes = n.outcome(outcomes, tags, place, r.Bytes(), r.Bytes(), func(dataKey []byte) {
			place++
			if journey.Purpose == crypto.CarriesDataKeys {
				inside = append(binary.BigEndian.AppendUint16(inside, uint16(len(dataKey))), dataKey...)
			}
		})
	}
	if rows > wire.MaxRows || r.Err() != nil {
		return nil, 400, "ParseRequestParameterException"
	}
	message, err := public.Seal(journey, inside)
	if err != nil {
		return nil, 500, "InternalFailure"
	}
	return append(wire.AppendMessage(nil, message), outcomes...), 200, ""
}

func (n *fakeNative) importRows(r *wire.Reader, journey crypto.TransferContext) (answer []byte, status int, code string) {
	inside, status, code := n.open(r, journey)
	if code != "" {
		return nil, status, code
	}
	carried := wire.NewReader(inside)
	tags := crypto.NewDataKeyTags(carried.TagKey())
	for place := 0; r.More(); place++ {
		id, canonical, dataKey := r.KeyID(), r.Bytes(), carried.Bytes()
		sealing, err := crypto.ParseCanonicalContext(canonical)
		if id != n.of.key || err != nil {
			answer = wire.AppendRowError(answer, "Forbidden.KeyNotFound", "no such key")
			continue
		}
		header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: n.of.id, KeyID: id, VersionID: n.of.version}
		blob, err := crypto.SealBlob(nil, n.of.xaes, header, sealing, dataKey)
		if err != nil {
			return nil, 500, "InternalFailure"
		}
		if n.wrongTags && place == 1 {
			dataKey = []byte("another")
		}
		if n.changeBlobs != nil && place == 1 {
			blob = n.changeBlobs(blob)
		}
		answer = wire.AppendBytes(tags.Append(wire.AppendSuccess(answer), place, dataKey), blob)
	}
	if r.Err() != nil || carried.More() || carried.Err() != nil {
		return nil, 400, "ParseRequestParameterException"
	}
	return answer, 200, ""
}

// opened is what a row's blob holds.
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

// nativeRows are rows with ids.
func nativeRows(t *testing.T, from *fakeRegion, n int, dataKey func(i int) string) (rows []string) {
	t.Helper()
	for i := range n {
		rows = append(rows, strings.Replace(from.row(t, dataKey(i), ""), "{", fmt.Sprintf(`{"id":%d,`, i), 1))
	}
	return rows
}

func TestNativeWay(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 2), newFakeNativeRegion(t, "cn-b", 2)
	method := newTestNative(t, from, to)
	rows := nativeRows(t, from, 1201, func(i int) string { return fmt.Sprint("data key ", i) })
	rows[7] = "broken"
	rows[9] = `{"id":9,"ciphertext":"AAAA"}`
	input := strings.Join(rows, "\n") + "\n"
	folder := memdir.New(t)
	last, err := migrate.Run(t.Context(), testConfig(t, folder, []byte(input), method))
	if err != nil || last.Counts.Moved != 1199 || last.Counts.Failed != 2 {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = 1199, Counts.Failed = 2 and no error", last, err)
	}
	if got := from.native.calls["ExportDataKeys"]; got != 3 {
		t.Errorf("%d calls for 1,201 rows; want 3", got)
	}
	output, err := os.ReadFile(filepath.Join(folder, "out"))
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
		pairs := migrate.PairFormats(rowfile.NewJSONLines(strings.NewReader(input), rowfile.DefaultColumns), rowfile.NewJSONLines(strings.NewReader(output), rowfile.DefaultColumns))
		v, err := method.Verify(t.Context(), pairs, func() bool { return true }, 3)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	if v := verify(string(output)); v.Rows != 1201 || v.Moved != 1199 || v.Equal != 1199 || len(v.Failures) != 0 {
		t.Errorf("verify() returned %+v; want Rows = 1201, Moved = 1199, Equal = 1199 and Failures to be empty", v)
	}
	lines := strings.SplitAfter(string(output), "\n")
	lines[700] = nativeRows(t, to, 701, func(int) string { return "another" })[700] + "\n"
	if v := verify(strings.Join(lines, "")); v.Equal != 1198 || len(v.Failures) != 1 || v.Failures[0].Code != CodeDiffers || v.Failures[0].ID != "700" {
		t.Errorf("one differs: %+v; want Equal = 1198, len(v.Failures) = 1, v.Failures[0].Code = CodeDiffers and "+
			`v.Failures[0].ID = "700"`, v)
	}
	// What cannot be read any more is not passed over, and what no request can carry spoils no other row.
	lines[300] = `{"id":300,"ciphertext":"AA"}` + "\n"
	lines[400] = `{"id":400,"ciphertext":"` + strings.Repeat("AAAA", 30_000) + `"}` + "\n"
	v := verify(strings.Join(lines, ""))
	codes := map[string]string{}
	for _, f := range v.Failures {
		codes[f.ID] = f.Code
	}
	if v.Moved != 1199 || v.Checked != 1199 || v.Equal != 1196 || !maps.Equal(codes, map[string]string{"300": rowfile.CodeNoBlob, "400": rowfile.CodeNoBlob, "700": CodeDiffers}) {
		t.Errorf("rows that are no blobs any more: moved %d, compared %d, equal %d, %v", v.Moved, v.Checked, v.Equal, codes)
	}
}

// Rows that are too large for one call go in several.
func TestNativeWaySplitsLargeRows(t *testing.T) {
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
		t.Errorf("%d calls of up to %d and %d bytes; "+
			"want n >= 3, from.native.largest <= %d and to.native.largest <= %d",
			n, from.native.largest, to.native.largest, wire.MaxBytes, wire.MaxBytes)
	}
}

// A row is not written where the answer is no blob of its target, whatever its tag says.
func TestNativeWayLooksAtBlobs(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func([]byte) []byte{
		"none":        func([]byte) []byte { return nil },
		"another key": func(blob []byte) []byte { blob[len(blob)-len("data key 1")-crypto.Overhead-32] ^= 1; return blob },
		"region":      func(blob []byte) []byte { blob[4] = 'x'; return blob },
	} {
		from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
		to.native.changeBlobs = change
		method := newTestNative(t, from, to)
		rows := nativeRows(t, from, 3, func(i int) string { return fmt.Sprint("data key ", i) })
		folder := memdir.New(t)
		last, err := migrate.Run(t.Context(), testConfig(t, folder, []byte(strings.Join(rows, "\n")+"\n"), method))
		if err != nil || last.Counts.Moved != 2 || last.Counts.Failed != 1 {
			t.Fatalf("%s: Run returned %+v, %v; want Counts.Moved = 2, Counts.Failed = 1 and no error", name, last, err)
		}
		_, history, err := journal.Read(filepath.Join(folder, "journal"))
		if err != nil || len(history.Failures) != 1 || history.Failures[0].Code != CodeDiffers || history.Failures[0].ID != "1" {
			t.Errorf("%s: Read returned %+v, %v; "+
				"want len(history.Failures) = 1, history.Failures[0].Code = CodeDiffers, history.Failures[0].ID = "+
				`"1" and no error`, name, history.Failures, err)
		}
	}
}

// A row whose tag is not what the source said is not written.
func TestNativeWayComparesTags(t *testing.T) {
	t.Parallel()
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	to.native.wrongTags = true
	method := newTestNative(t, from, to)
	rows := nativeRows(t, from, 3, func(i int) string { return fmt.Sprint("data key ", i) })
	folder := memdir.New(t)
	last, err := migrate.Run(t.Context(), testConfig(t, folder, []byte(strings.Join(rows, "\n")+"\n"), method))
	if err != nil || last.Counts.Moved != 2 || last.Counts.Failed != 1 {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = 2, Counts.Failed = 1 and no error", last, err)
	}
	_, history, err := journal.Read(filepath.Join(folder, "journal"))
	if err != nil || len(history.Failures) != 1 || history.Failures[0].Code != CodeDiffers || history.Failures[0].ID != "1" {
		t.Errorf("Read returned %+v, %v; "+
			`want len(history.Failures) = 1, history.Failures[0].Code = CodeDiffers, history.Failures[0].ID = "1" `+
			"and no error", history.Failures, err)
	}
}

// A transport key that is rotated away while rows are on their way, or compared, is asked for again.
func TestNativeWayAfterRotation(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	method := newTestNative(t, from, to)
	for name, change := range map[string]func(){
		"a newer version":             func() { to.native.rotate(t) },
		"another key of that version": func() { to.native.most--; to.native.rotate(t) }, // the region was restored
	} {
		change()
		rows := nativeRows(t, from, 3, func(i int) string { return fmt.Sprint("data key ", i) })
		input, folder := strings.Join(rows, "\n")+"\n", memdir.New(t)
		last, err := migrate.Run(t.Context(), testConfig(t, folder, []byte(input), method))
		if err != nil || last.Counts.Moved != 3 {
			t.Fatalf("%s: Run returned %+v, %v; want Counts.Moved = 3 and no error", name, last, err)
		}
		output, err := os.ReadFile(filepath.Join(folder, "out"))
		if err != nil {
			t.Fatal(err)
		}
		change()
		pairs := migrate.PairFormats(rowfile.NewJSONLines(strings.NewReader(input), rowfile.DefaultColumns), rowfile.NewJSONLines(bytes.NewReader(output), rowfile.DefaultColumns))
		v, err := method.Verify(t.Context(), pairs, func() bool { return true }, 3)
		if err != nil || v.Checked != 3 || v.Equal != 3 {
			t.Errorf("%s: Verify returned %+v, %v; want Checked = 3, Equal = 3 and no error", name, v, err)
		}
	}
}

func TestNativeWayRefused(t *testing.T) {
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
		try.at.refuse = func(action string) (int, string) {
			if action == try.action {
				return try.status, try.code
			}
			return 0, ""
		}
		_, err := migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(row), method))
		if err == nil || !strings.Contains(err.Error(), try.code) {
			t.Errorf("%s of %s: %v", try.code, try.action, err)
		}
		try.at.refuse = nil
	}
}

func TestNativeWayNeedsMeridian(t *testing.T) {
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

func TestNativePlan(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	method := newTestNative(t, from, to)
	rows := nativeRows(t, from, 4, func(int) string { return strings.Repeat("k", 4096) })
	plan, err := method.Plan(t.Context(), rowfile.NewJSONLines(strings.NewReader(strings.Join(rows, "\n")+"\nbroken\n"), rowfile.DefaultColumns), nil)
	if err != nil || plan.Rows != 5 || plan.Failing != 1 || len(plan.Groups) != 1 || plan.Groups[0].Rows != 4 || plan.Groups[0].Problem != "" {
		t.Fatalf("Plan returned %+v, %v; "+
			`want Rows = 5, Failing = 1, len(plan.Groups) = 1, plan.Groups[0].Rows = 4, plan.Groups[0].Problem = "" `+
			"and no error", plan, err)
	}
	to.native.refuse = func(action string) (int, string) {
		if action == "ImportDataKeys" {
			return 403, "Forbidden.NoPermission"
		}
		return 0, ""
	}
	plan, err = method.Plan(t.Context(), rowfile.NewJSONLines(strings.NewReader(strings.Join(rows, "\n")), rowfile.DefaultColumns), nil)
	if err != nil || plan.Failing != 4 || !strings.Contains(plan.Groups[0].Problem, "Forbidden.NoPermission") {
		t.Errorf("Plan returned %+v, %v; "+
			`want Failing = 4, plan.Groups[0].Problem to contain "Forbidden.NoPermission" and no error`, plan, err)
	}
}
