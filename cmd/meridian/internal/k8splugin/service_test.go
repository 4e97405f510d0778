package k8splugin

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	kmsapi "k8s.io/kms/apis/v2"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
)

const (
	keyUUID      = "00000000-0000-4000-8000-00000000000a"
	firstUUID    = "00000000-0000-4000-8000-000000000001"
	secondUUID   = "00000000-0000-4000-8000-000000000002"
	firstVersion = keyUUID + "/" + firstUUID
)

// scriptedRegion is a fake region. Its only field is a function that supplies the key version, or the error, for each
// Encrypt call.
type scriptedRegion struct {
	version func() (string, error)
}

func (r scriptedRegion) Encrypt(context.Context, client.EncryptRequest) (*client.EncryptResponse, error) {
	version, err := r.version()
	return &client.EncryptResponse{KeyID: keyUUID, KeyVersionID: version, CiphertextBlob: []byte(version)}, err
}

func (r scriptedRegion) Decrypt(_ context.Context, req client.DecryptRequest) (*client.DecryptResponse, error) {
	return &client.DecryptResponse{KeyID: keyUUID, KeyVersionID: string(req.CiphertextBlob)}, nil
}

func scriptedService(t *testing.T, version func() (string, error)) *service {
	return newServiceOf(t, scriptedRegion{version: version})
}

// In each case the region fails for some time. Transient errors are retried until 100 ms before the deadline, which
// defaults to 3 s. A permanent error is returned immediately.
func TestCallsAreRetriedUntilShortlyBeforeTheDeadline(t *testing.T) {
	throttled := &client.Error{Code: protocol.CodeRejectedThrottling}
	disabled := &client.Error{Code: protocol.CodeRejectedDisabled}
	for _, test := range []struct {
		name     string
		failure  error
		lasts    time.Duration
		deadline time.Duration // zero for none
		want     codes.Code
		wantTime time.Duration
	}{
		{"an election", client.ErrUnreachable, 2 * time.Second, 3 * time.Second, codes.OK, 2 * time.Second},
		{"throttling", throttled, time.Second, 3 * time.Second, codes.OK, time.Second},
		{"an outage", client.ErrUnreachable, time.Hour, 3 * time.Second, codes.Unavailable, 2900 * time.Millisecond},
		{"no deadline", client.ErrUnreachable, time.Hour, 0, codes.Unavailable, 2900 * time.Millisecond},
		{"a longer deadline", client.ErrUnreachable, 5 * time.Second, 9 * time.Second, codes.OK, 5 * time.Second},
		{"a disabled key", disabled, time.Hour, 3 * time.Second, codes.FailedPrecondition, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			started := time.Now()
			s := scriptedService(t, func() (string, error) {
				if time.Since(started) < test.lasts {
					return "", test.failure
				}
				return firstUUID, nil
			})
			ctx := t.Context()
			if test.deadline > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, test.deadline)
				defer cancel()
			}
			_, err := s.Status(ctx, nil)
			wantCode(t, test.name, err, test.want)
			if took := time.Since(started); took != test.wantTime {
				t.Errorf("%s: the call took %s, want %s", test.name, took, test.wantTime)
			}
		})
	}
}

// A slow response from before a rotation must not look as if the key had gone back to its old version.
func TestLateResponseDoesNotRevertTheKeyID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The first call starts before the rotation and takes a second. The second call starts after it and is immediate.
		rotation := time.Now().Add(time.Millisecond)
		s := scriptedService(t, func() (string, error) {
			if time.Now().Before(rotation) {
				time.Sleep(time.Second)
				return firstUUID, nil
			}
			return secondUUID, nil
		})
		var calls sync.WaitGroup
		for range 2 {
			calls.Go(func() {
				_, err := s.Encrypt(t.Context(), &kmsapi.EncryptRequest{})
				wantCode(t, "Encrypt", err, codes.OK)
			})
			time.Sleep(time.Millisecond)
		}
		calls.Wait()
		current, err := s.Status(t.Context(), nil)
		if want := keyUUID + "/" + secondUUID; err != nil || current.KeyId != want {
			t.Errorf("got the status %v and the error %v, want the key_id %s", current, err, want)
		}
	})
}

// The plugin records each key_id in a history file, so that it never reuses one after a restart. While that file cannot
// be written, here because its directory is missing, the plugin must issue no key_id.
func TestKeyIDIsNotIssuedUnlessItIsRecorded(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	h := &history{path: filepath.Join(dir, "history")}
	for range 2 {
		if keyID, err := h.keyID(firstVersion); !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("without a directory, got the key_id %q and the error %v; want os.ErrNotExist", keyID, err)
		}
	}
	must.OK(t, os.Mkdir(dir, 0o700))
	if keyID, err := h.keyID(versionOf(keyUUID, "")); err == nil {
		t.Errorf("a response without a version got the key_id %q", keyID)
	}
	if keyID, err := h.keyID(firstVersion); err != nil || keyID != firstVersion {
		t.Errorf("got the key_id %q and the error %v, want %s", keyID, err, firstVersion)
	}
}

func FuzzParseKeyID(f *testing.F) {
	for _, suffix := range []string{"", "/2", "/999999999", "/1000000000", "/", "\n"} {
		f.Add(firstVersion + suffix)
	}
	f.Fuzz(func(t *testing.T, keyID string) {
		version, ok := parseKeyID(keyID)
		if ok && (!version.valid() || !strings.HasPrefix(keyID, string(version)) || len(keyID) > len(version)+10) {
			t.Errorf("%q was read as %q", keyID, version)
		}
	})
}

func FuzzParseHistory(f *testing.F) {
	for _, text := range []string{"", "\n", firstVersion, firstVersion + "/2\n", strings.Repeat(firstVersion+"\n", 2)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		versions, err := parseHistory(text)
		var written string
		for _, version := range versions {
			written += string(version) + "\n"
		}
		if err == nil && written != text && written != text+"\n" {
			t.Errorf("%q was read as %q", text, versions)
		}
	})
}
