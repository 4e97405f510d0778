// Package v3 tests two regions with Alibaba Cloud's unmodified current Go SDK,
// github.com/alibabacloud-go/kms-20160120/v4: over HTTP and HTTPS, and with both signature versions.
package v3

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"

	"meridian/ci/sdktest"
)

// An application encrypts data, moves a data key to another region, and disables and deletes its keys.
func TestKeyLifecycleInTwoRegions(t *testing.T) {
	west, east := sdktest.TwoRegions(t)
	for _, v := range []variant{{"http", ""}, {"https", ""}, {"http", "v2"}, {"https", "v2"}} {
		t.Run(v.name(), func(t *testing.T) {
			s := &story{T: t, variant: v, west: west, east: east, name: "alias/v3-" + randomHex(8)}
			for node := range 3 {
				s.inWest[node] = v.newClient(t, west, node, west.AccessKeyID, west.AccessKeySecret)
				s.inEast[node] = v.newClient(t, east, node, east.AccessKeyID, east.AccessKeySecret)
			}
			s.run()
		})
	}
}

// story holds the clients for one run of TestKeyLifecycleInTwoRegions. Consecutive steps of the run use different
// nodes.
type story struct {
	*testing.T
	variant
	west, east     region
	inWest, inEast [3]*kms.Client // a client for each node of west and east
	name           string         // the alias, the same in both regions
}

// Two encryption contexts. The first has characters that need escaping in URLs.
var (
	payments = map[string]any{"app": "payments", "ordre": "n° 7 & 8 = <15>"}
	reports  = map[string]any{"app": "reports"}
)

func (s *story) run() {
	westKey := s.createKey(s.inWest[0], s.west, "payments of "+s.west.ID)
	eastKey := s.createKey(s.inEast[1], s.east, "payments of "+s.east.ID)
	archive := s.createKey(s.inEast[2], s.east, "archive")
	s.createAlias(s.inWest[1], westKey)
	s.createAlias(s.inEast[2], eastKey)

	text := []byte("what the application stores")
	blob := s.encrypt(s.inWest[2], s.name, text, payments)
	for _, node := range s.inWest {
		s.wantPlaintext("decrypt", s.decrypt(node, blob, payments), text)
	}

	// Move a data key from region west to region east. There, re-encrypt it under another key and context.
	dataKey, encrypted := s.generateDataKey(s.inWest[0], payments)
	decrypted := s.decrypt(s.inWest[1], encrypted, payments)
	s.wantPlaintext("the data key on another node", decrypted, dataKey)
	moved := s.encrypt(s.inEast[0], s.name, decrypted, payments)
	s.wantPlaintext("the data key in the other region", s.decrypt(s.inEast[2], moved, payments), dataKey)
	archived := s.reEncrypt(s.inEast[1], moved, payments, archive, reports)
	s.wantPlaintext("the data key under another key and context", s.decrypt(s.inEast[0], archived, reports), dataKey)

	s.subtest("describe and list", func() { s.checkListings(westKey) })
	s.subtest("disable and enable", func() { s.checkDisabling(westKey, blob, text) })
	s.subtest("invalid requests", func() { s.checkErrors(westKey, blob, archived) })
	s.subtest("schedule and cancel deletion", func() { s.checkDeletion(archive, archived) })
}

// subtest runs the given function as a named subtest. While it runs, the story reports failures to that subtest.
func (s *story) subtest(name string, test func()) {
	parent := s.T
	defer func() { s.T = parent }()
	parent.Run(name, func(t *testing.T) {
		s.T = t
		test()
	})
}

func (s *story) createKey(client *kms.Client, r region, description string) string {
	s.Helper()
	response, err := client.CreateKey(&kms.CreateKeyRequest{Description: tea.String(description)})
	s.check("CreateKey", err)
	m := response.Body.KeyMetadata
	wantField(s, "KeyState", m.KeyState, "Enabled")
	wantField(s, "Description", m.Description, description)
	wantField(s, "Arn", m.Arn, fmt.Sprintf("acs:kms:%s:%s:key/%s", r.ID, r.Account, tea.StringValue(m.KeyId)))
	return tea.StringValue(m.KeyId)
}

func (s *story) createAlias(client *kms.Client, key string) {
	s.Helper()
	_, err := client.CreateAlias(&kms.CreateAliasRequest{AliasName: tea.String(s.name), KeyId: tea.String(key)})
	s.check("CreateAlias", err)
}

func (s *story) encrypt(client *kms.Client, key string, text []byte, context map[string]any) string {
	s.Helper()
	blob, err := tryEncrypt(client, key, text, context)
	s.check("Encrypt", err)
	return blob
}

func tryEncrypt(client *kms.Client, key string, text []byte, context map[string]any) (string, error) {
	response, err := client.Encrypt(&kms.EncryptRequest{
		KeyId: tea.String(key), Plaintext: tea.String(base64.StdEncoding.EncodeToString(text)), EncryptionContext: context})
	if err != nil {
		return "", err
	}
	return tea.StringValue(response.Body.CiphertextBlob), nil
}

func (s *story) decrypt(client *kms.Client, blob string, context map[string]any) []byte {
	s.Helper()
	text, err := tryDecrypt(client, blob, context)
	s.check("Decrypt", err)
	return text
}

func tryDecrypt(client *kms.Client, blob string, context map[string]any) ([]byte, error) {
	response, err := client.Decrypt(&kms.DecryptRequest{CiphertextBlob: tea.String(blob), EncryptionContext: context})
	if err != nil {
		return nil, err
	}
	return base64.StdEncoding.DecodeString(tea.StringValue(response.Body.Plaintext))
}

func (s *story) generateDataKey(client *kms.Client, context map[string]any) (plaintext []byte, blob string) {
	s.Helper()
	response, err := client.GenerateDataKey(&kms.GenerateDataKeyRequest{
		KeyId: tea.String(s.name), NumberOfBytes: tea.Int32(32), EncryptionContext: context})
	s.check("GenerateDataKey", err)
	plaintext, err = base64.StdEncoding.DecodeString(tea.StringValue(response.Body.Plaintext))
	if err != nil || len(plaintext) != 32 {
		s.Fatalf("GenerateDataKey returned a data key of %d bytes (%v), want 32", len(plaintext), err)
	}
	return plaintext, tea.StringValue(response.Body.CiphertextBlob)
}

func (s *story) reEncrypt(client *kms.Client, blob string, from map[string]any, key string, to map[string]any) string {
	s.Helper()
	response, err := client.ReEncrypt(&kms.ReEncryptRequest{
		CiphertextBlob: tea.String(blob), SourceEncryptionContext: from,
		DestinationKeyId: tea.String(key), DestinationEncryptionContext: to})
	s.check("ReEncrypt", err)
	if got := tea.StringValue(response.Body.KeyId); got != key {
		s.Errorf("ReEncrypt returned key %s, want %s", got, key)
	}
	return tea.StringValue(response.Body.CiphertextBlob)
}

// checkListings checks that the key, its alias and both regions can be described or listed.
func (s *story) checkListings(key string) {
	s.Helper()
	described, err := s.inWest[2].DescribeKey(&kms.DescribeKeyRequest{KeyId: tea.String(s.name)})
	s.check("DescribeKey", err)
	if got := tea.StringValue(described.Body.KeyMetadata.KeyId); got != key {
		s.Errorf("DescribeKey of the alias returned key %s, want %s", got, key)
	}

	listed, err := s.inWest[0].ListKeys(&kms.ListKeysRequest{PageSize: tea.Int32(100)})
	s.check("ListKeys", err)
	if total := int(tea.Int32Value(listed.Body.TotalCount)); total == 0 || len(listed.Body.Keys.Key) != min(total, 100) {
		s.Errorf("ListKeys returned %d of %d keys, want a non-empty list with up to 100 on the first page",
			len(listed.Body.Keys.Key), total)
	}

	aliases, err := s.inWest[1].ListAliasesByKeyId(&kms.ListAliasesByKeyIdRequest{KeyId: tea.String(key)})
	s.check("ListAliasesByKeyId", err)
	a := aliases.Body.Aliases.Alias
	if len(a) != 1 || tea.StringValue(a[0].AliasName) != s.name || tea.StringValue(a[0].KeyId) != key {
		s.Errorf("ListAliasesByKeyId returned %v, want %s", a, s.name)
	}

	known, err := s.inWest[1].DescribeRegions()
	s.check("DescribeRegions", err)
	r := known.Body.Regions.Region
	if len(r) != 2 || tea.StringValue(r[0].RegionId) != s.west.ID || tea.StringValue(r[1].RegionId) != s.east.ID {
		s.Errorf("DescribeRegions returned %v, want %s and %s", r, s.west.ID, s.east.ID)
	}
}

// checkDisabling disables and enables a key. Each change must apply on every node as soon as the call returns.
func (s *story) checkDisabling(key, blob string, text []byte) {
	s.Helper()
	_, err := s.inWest[0].DisableKey(&kms.DisableKeyRequest{KeyId: tea.String(key)})
	s.check("DisableKey", err)
	for _, node := range s.inWest {
		_, err := tryEncrypt(node, s.name, text, nil)
		s.wantErrorCode("Encrypt with a disabled key", err, http.StatusConflict, "Rejected.Disabled")
		_, err = tryDecrypt(node, blob, payments)
		s.wantErrorCode("Decrypt with a disabled key", err, http.StatusConflict, "Rejected.Disabled")
	}
	_, err = s.inWest[2].EnableKey(&kms.EnableKeyRequest{KeyId: tea.String(key)})
	s.check("EnableKey", err)
	for _, node := range s.inWest {
		s.wantPlaintext("decrypt with the key enabled again", s.decrypt(node, blob, payments), text)
	}
}

// checkErrors sends invalid requests. Each must fail with the error code that the SDK's users expect.
func (s *story) checkErrors(key, blob, eastBlob string) {
	s.Helper()
	_, err := tryEncrypt(s.newClient(s.T, s.west, 0, s.west.AccessKeyID, "not the secret"), key, []byte("x"), payments)
	s.wantErrorCode("a wrong secret", err, http.StatusBadRequest, "SignatureDoesNotMatch")
	if err != nil && !strings.Contains(err.Error(), "server string to sign is:") {
		s.Errorf("the error lacks the server's string to sign: %v", err)
	}
	_, err = tryEncrypt(s.newClient(s.T, s.west, 0, "nobody", "not the secret"), key, []byte("x"), nil)
	s.wantErrorCode("an unknown access key", err, http.StatusNotFound, "InvalidAccessKeyId.NotFound")
	_, err = tryEncrypt(s.inWest[1], "00000000-0000-4000-8000-000000000000", []byte("x"), nil)
	s.wantErrorCode("an unknown key", err, http.StatusNotFound, "Forbidden.KeyNotFound")
	_, err = tryEncrypt(s.inWest[1], s.name+"-no", []byte("x"), nil)
	s.wantErrorCode("an unknown alias", err, http.StatusNotFound, "Forbidden.AliasNotFound")
	_, err = tryDecrypt(s.inWest[2], blob, reports)
	s.wantErrorCode("a wrong context", err, http.StatusBadRequest, "InvalidParameter")
	_, err = tryDecrypt(s.inWest[2], blob, nil)
	s.wantErrorCode("a missing context", err, http.StatusBadRequest, "InvalidParameter")
	_, err = tryDecrypt(s.inWest[0], eastBlob, reports)
	s.wantErrorCode("a blob of the other region", err, http.StatusBadRequest, "InvalidParameter.WrongRegion")
	if err != nil && !strings.Contains(err.Error(), s.east.ID) {
		s.Errorf("the error does not name region %s: %v", s.east.ID, err)
	}
	full := make([]byte, 4096)
	_, err = rand.Read(full)
	s.check("random bytes", err)
	s.wantPlaintext("4,096 bytes", s.decrypt(s.inWest[1], s.encrypt(s.inWest[0], key, full, payments), payments), full)
	_, err = tryEncrypt(s.inWest[0], key, append(full, 0), payments)
	s.wantErrorCode("4,097 bytes", err, http.StatusBadRequest, "InvalidParameter")
	_, err = s.inWest[2].CreateAlias(&kms.CreateAliasRequest{AliasName: tea.String(s.name), KeyId: tea.String(key)})
	s.wantErrorCode("an alias that exists", err, http.StatusBadRequest, "AliasAlreadyExists")
}

// checkDeletion schedules a key's deletion, cancels it, and schedules it again. It then deletes the alias.
func (s *story) checkDeletion(key, blob string) {
	s.Helper()
	for round := range 2 {
		request := &kms.ScheduleKeyDeletionRequest{KeyId: tea.String(key), PendingWindowInDays: tea.Int32(7)}
		_, err := s.inEast[round].ScheduleKeyDeletion(request)
		s.check("ScheduleKeyDeletion", err)
		_, err = tryDecrypt(s.inEast[2], blob, reports)
		s.wantErrorCode("Decrypt with a key that is pending deletion", err, http.StatusConflict, "Rejected.PendingDeletion")
		if round == 0 {
			_, err = s.inEast[2].CancelKeyDeletion(&kms.CancelKeyDeletionRequest{KeyId: tea.String(key)})
			s.check("CancelKeyDeletion", err)
			s.decrypt(s.inEast[0], blob, reports)
		}
	}
	_, err := s.inEast[1].DeleteAlias(&kms.DeleteAliasRequest{AliasName: tea.String(s.name)})
	s.check("DeleteAlias", err)
	_, err = tryEncrypt(s.inEast[0], s.name, []byte("x"), nil)
	s.wantErrorCode("a deleted alias", err, http.StatusNotFound, "Forbidden.AliasNotFound")
}

func (s *story) check(call string, err error) {
	s.Helper()
	if err != nil {
		s.Fatalf("%s: %v", call, err)
	}
}

func (s *story) wantPlaintext(call string, got, want []byte) {
	s.Helper()
	if !bytes.Equal(got, want) {
		s.Fatalf("%s: %x, want %x", call, got, want)
	}
}

// wantErrorCode checks the HTTP status and the code of an API error.
func (s *story) wantErrorCode(call string, err error, status int, code string) {
	s.Helper()
	var response *tea.SDKError
	switch {
	case !errors.As(err, &response):
		s.Errorf("%s: error %v, want %s", call, err, code)
	case tea.StringValue(response.Code) != code || tea.IntValue(response.StatusCode) != status:
		s.Errorf("%s: code %s, status %d, want %s, %d: %v",
			call, tea.StringValue(response.Code), tea.IntValue(response.StatusCode), code, status, err)
	}
}

func randomHex(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b)
	return hex.EncodeToString(b)
}
