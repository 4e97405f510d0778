package k8splugin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	kmsapi "k8s.io/kms/apis/v2"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
)

// encryptionContext is bound to every ciphertext, so that the socket cannot decrypt other data under the same key.
// Changing it would make all stored Secrets unreadable.
var encryptionContext = map[string]string{"service": "kubernetes"}

// errBadKeyID matches the error for a key_id that does not belong to its ciphertext.
var errBadKeyID = errors.New("wrong key_id")

// Region is the part of [client.Client] that the plugin uses.
type Region interface {
	Encrypt(context.Context, client.EncryptRequest) (*client.EncryptResponse, error)
	Decrypt(context.Context, client.DecryptRequest) (*client.DecryptResponse, error)
}

// service implements the calls of KMS v2.
type service struct {
	kmsapi.UnimplementedKeyManagementServiceServer
	region  Region
	key     string
	log     *slog.Logger
	metrics *metrics

	// turn admits one encryption at a time, and guards the fields below. If encryptions overlapped, a late response
	// from before a rotation would look like a return to the old version. The API server encrypts rarely.
	turn    chan struct{}
	history *history
	logged  string // the key_id that the log last reported as working; empty after a failure
	// probe is the ciphertext of the last health check, if that is under the current key version. probeRegion made it.
	probe       *kmsapi.EncryptResponse
	probeRegion string
}

func newService(cfg Config, history *history) *service {
	return &service{
		region:  cfg.Region,
		key:     cfg.Key,
		log:     cfg.Log,
		metrics: newMetrics(),
		turn:    make(chan struct{}, 1),
		history: history,
	}
}

// Status encrypts and decrypts one byte, which shows both that the key is usable and which version is current. A failure is an error
// without a key_id, because the API server keeps writing with its seed for as long as a status confirms the key_id.
func (s *service) Status(ctx context.Context, _ *kmsapi.StatusRequest) (*kmsapi.StatusResponse, error) {
	started := time.Now()
	encrypted, err := s.checkKey(ctx)
	if err := s.finish(methodStatus, "", started, err); err != nil {
		return nil, err
	}
	return &kmsapi.StatusResponse{Version: "v2", Healthz: "ok", KeyId: encrypted.KeyId}, nil
}

// checkKey encrypts one byte and decrypts it again. With only the permission to encrypt, the API server would otherwise
// write Secrets that it cannot read after a restart.
func (s *service) checkKey(ctx context.Context) (*kmsapi.EncryptResponse, error) {
	encrypted, err := s.encrypt(ctx, []byte{0}, methodStatus)
	if err != nil {
		return nil, err
	}
	_, err = s.decrypt(ctx, &kmsapi.DecryptRequest{Ciphertext: encrypted.Ciphertext, KeyId: encrypted.KeyId})
	if err != nil {
		s.metrics.healthy.Set(0)
		return nil, err
	}
	return encrypted, nil
}

// Encrypt encrypts a seed under the current key version.
func (s *service) Encrypt(ctx context.Context, req *kmsapi.EncryptRequest) (*kmsapi.EncryptResponse, error) {
	defer clear(req.Plaintext)
	started := time.Now()
	encrypted, err := s.encrypt(ctx, req.Plaintext, methodEncrypt)
	return encrypted, s.finish(methodEncrypt, req.Uid, started, err)
}

// Decrypt returns a seed, provided that it was encrypted under the key version that the key_id names.
func (s *service) Decrypt(ctx context.Context, req *kmsapi.DecryptRequest) (*kmsapi.DecryptResponse, error) {
	started := time.Now()
	decrypted, err := s.decrypt(ctx, req)
	return decrypted, s.finish(methodDecrypt, req.Uid, started, err)
}

func (s *service) encrypt(ctx context.Context, plaintext []byte, m method) (*kmsapi.EncryptResponse, error) {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, fmt.Errorf("an earlier call is still waiting for the region: %w", ctx.Err())
	}
	encrypted, err := s.encryptInTurn(ctx, plaintext, m)
	if err != nil {
		s.logged = ""
		s.metrics.healthy.Set(0)
		return nil, err
	}
	s.metrics.healthy.Set(1)
	if encrypted.KeyId != s.logged {
		s.logged = encrypted.KeyId
		s.metrics.setKeyID(encrypted.KeyId)
		s.log.Info("the key encrypts", "key_id", encrypted.KeyId)
	}
	return encrypted, nil
}

func (s *service) encryptInTurn(ctx context.Context, plaintext []byte, m method) (*kmsapi.EncryptResponse, error) {
	req := client.EncryptRequest{KeyID: s.key, Plaintext: plaintext, EncryptionContext: encryptionContext}
	resp, err := retry(ctx, func() (*client.EncryptResponse, error) { return s.region.Encrypt(ctx, req) })
	if err != nil {
		return nil, err
	}
	if m == methodStatus {
		keeps, err := s.keepsKeyID(ctx, resp)
		if err != nil {
			return nil, err
		}
		if keeps {
			return s.probe, nil
		}
	}
	keyID, err := s.history.keyID(versionOf(resp.KeyID, resp.KeyVersionID))
	if err != nil {
		return nil, err
	}
	encrypted := &kmsapi.EncryptResponse{Ciphertext: resp.CiphertextBlob, KeyId: keyID}
	if m == methodStatus {
		s.probe = encrypted
		s.probeRegion = resp.Region
	} else if s.probe.GetKeyId() != keyID {
		s.probe = nil
	}
	return encrypted, nil
}

// keepsKeyID reports whether the status keeps the current key_id although resp has an earlier version of the key.
//
// The regions of a pair change to a new version one after the other, so a failover can reach a region that is behind.
// Following it would make all Secrets stale twice. As long as that region decrypts under the current version, the API
// server can go on with its seed.
func (s *service) keepsKeyID(ctx context.Context, resp *client.EncryptResponse) (bool, error) {
	isBehind := s.history.precedesCurrent(versionOf(resp.KeyID, resp.KeyVersionID))
	if !isBehind || s.probe == nil || resp.Region == s.probeRegion {
		return false, nil
	}
	_, err := s.decrypt(ctx, &kmsapi.DecryptRequest{Ciphertext: s.probe.Ciphertext, KeyId: s.probe.KeyId})
	if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Details.Reason == protocol.ReasonInvalidCiphertext {
		return false, nil // the region lacks the current version
	}
	return err == nil, err
}

// decrypt does not consult the history, because the plugin of another API server may have issued the key_id.
func (s *service) decrypt(ctx context.Context, call *kmsapi.DecryptRequest) (*kmsapi.DecryptResponse, error) {
	claimed, ok := parseKeyID(call.KeyId)
	if !ok {
		return nil, fmt.Errorf("%w: it is not of the form that this plugin issues", errBadKeyID)
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	req := client.DecryptRequest{CiphertextBlob: call.Ciphertext, EncryptionContext: encryptionContext}
	resp, err := retry(ctx, func() (*client.DecryptResponse, error) { return s.region.Decrypt(ctx, req) })
	if err != nil {
		return nil, err
	}
	actual := versionOf(resp.KeyID, resp.KeyVersionID)
	if actual != claimed {
		clear(resp.Plaintext)
		return nil, fmt.Errorf("%w: it names %s, but the ciphertext belongs to %s", errBadKeyID, claimed, actual)
	}
	return &kmsapi.DecryptResponse{Plaintext: resp.Plaintext}, nil
}

// finish counts a call, logs its error, and converts that to a gRPC status. uid is the API server's id for the call.
func (s *service) finish(m method, uid string, started time.Time, err error) error {
	s.metrics.observe(m, time.Since(started), err)
	if err == nil {
		return nil
	}
	s.log.Warn("the call failed", "method", m, "uid", uid, "error", err.Error())
	return status.Error(codeOf(err), err.Error())
}

func codeOf(err error) codes.Code {
	switch {
	case errors.Is(err, errBadKeyID):
		return codes.InvalidArgument
	case isTransient(err), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return codes.Unavailable
	}
	return codes.FailedPrecondition
}
