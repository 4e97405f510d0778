package sdkaws

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

func errorOf[T any](_ T, err error) error { return err }

// failsAs checks for an error that has a Go type of its own in the SDK.
func failsAs[E smithy.APIError](t *testing.T, err error) {
	t.Helper()
	failure, ok := errors.AsType[E](err)
	if !ok {
		t.Errorf("got %v, want %T", err, failure)
		return
	}
	failsWith(t, failure.ErrorCode(), err)
}

// failsWith checks an error's code and status, and that it has a message and a request id.
func failsWith(t *testing.T, code string, err error) {
	t.Helper()
	status := http.StatusBadRequest
	switch code {
	case "KMSInternalException", "IDPCommunicationError":
		status = http.StatusServiceUnavailable
	case "AccessDenied", "InvalidClientTokenId", "SignatureDoesNotMatch": // the codes of STS
		status = http.StatusForbidden
	}
	failure, isAPIError := errors.AsType[smithy.APIError](err)
	response, hasResponse := errors.AsType[*awshttp.ResponseError](err)
	if !isAPIError || failure.ErrorCode() != code || failure.ErrorMessage() == "" ||
		!hasResponse || response.HTTPStatusCode() != status || response.RequestID == "" {
		t.Errorf("got %v, want %s with status %d, a message and a request id", err, code, status)
	}
}

func noRetries(o *kms.Options) { o.Retryer = aws.NopRetryer{} }

// withWrongSecret returns clients with the root user's access key id and a wrong secret. An existing client cannot be
// reused for this, because the SDK caches its signing key by access key id.
func withWrongSecret(t *testing.T) caller {
	t.Helper()
	return newCaller(t, "AWS_SECRET_ACCESS_KEY=wrong\n"+meridian(t, west, "dev", "env", "--aws"))
}

// withHeader replaces a header, or removes it if values is empty, before or after the SDK signs the request.
func withHeader(position middleware.RelativePosition, name string, values ...string) func(*kms.Options) {
	step := func(
		ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler,
	) (middleware.FinalizeOutput, middleware.Metadata, error) {
		in.Request.(*smithyhttp.Request).Header[name] = values
		return next.HandleFinalize(ctx, in)
	}
	return kms.WithAPIOptions(func(stack *middleware.Stack) error {
		return stack.Finalize.Add(middleware.FinalizeMiddlewareFunc("header", step), position)
	})
}

// Each invalid request fails with the error that AWS KMS has for it. The key alias/demo exists in every dev region.
func TestErrorsAboutKeys(t *testing.T) {
	ctx := t.Context()
	root := rootOf(t, west)
	k := root.newSymmetricKey(t)
	encrypt := func(in kms.EncryptInput) error {
		in.Plaintext = append(in.Plaintext, plaintext...)
		return errorOf(root.Encrypt(ctx, &in))
	}
	failsAs[*types.NotFoundException](t, encrypt(kms.EncryptInput{KeyId: new("alias/none")}))
	failsAs[*types.NotFoundException](t, encrypt(kms.EncryptInput{KeyId: new("malformed")}))
	failsAs[*types.DryRunOperationException](t, encrypt(kms.EncryptInput{KeyId: k.id, DryRun: new(true)}))
	// The helper above appends a few bytes. So the first call exceeds the limit of 4096 bytes for a plaintext, and the
	// second exceeds the limit of 64 KiB for a request.
	failsWith(t, "ValidationException", encrypt(kms.EncryptInput{KeyId: k.id, Plaintext: make([]byte, 4096)}))
	failsWith(t, "ValidationException", encrypt(kms.EncryptInput{KeyId: k.id, Plaintext: make([]byte, 64<<10)}))
	failsAs[*types.InvalidKeyUsageException](t, errorOf(root.Sign(ctx,
		&kms.SignInput{KeyId: k.id, Message: plaintext, SigningAlgorithm: ecdsaSHA2})))

	blob := must(root.Encrypt(ctx, &kms.EncryptInput{KeyId: k.id, Plaintext: plaintext}))(t).CiphertextBlob
	decrypt := func(in kms.DecryptInput) error { return errorOf(root.Decrypt(ctx, &in)) }
	failsAs[*types.InvalidCiphertextException](t, decrypt(kms.DecryptInput{CiphertextBlob: blob[:len(blob)-1]}))
	failsAs[*types.InvalidCiphertextException](t,
		decrypt(kms.DecryptInput{CiphertextBlob: blob, EncryptionContext: appContext}))
	failsAs[*types.IncorrectKeyException](t, decrypt(kms.DecryptInput{CiphertextBlob: blob, KeyId: new("alias/demo")}))

	createAlias := func(name string) error {
		return errorOf(root.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &name, TargetKeyId: k.id}))
	}
	failsAs[*types.AlreadyExistsException](t, createAlias("alias/demo"))
	failsAs[*types.InvalidAliasNameException](t, createAlias("alias/acs/reserved"))
	failsWith(t, "NotAuthorizedException", createAlias("alias/aws/reserved"))
	failsAs[*types.InvalidArnException](t, errorOf(root.EnableKey(ctx, &kms.EnableKeyInput{KeyId: new("alias/demo")})))
	failsAs[*types.InvalidMarkerException](t, errorOf(root.ListKeys(ctx, &kms.ListKeysInput{Marker: new("x")})))
	// The request has the same tag twice.
	failsAs[*types.TagException](t, errorOf(root.TagResource(ctx,
		&kms.TagResourceInput{KeyId: k.id, Tags: append(newTags(1), newTags(1)...)})))
	for _, in := range []kms.CreateKeyInput{
		{MultiRegion: new(true)}, {KeySpec: "SM2"}, {Origin: "AWS_CLOUDHSM"},
	} {
		failsAs[*types.UnsupportedOperationException](t, errorOf(root.CreateKey(ctx, &in)))
	}
}

// The SDK has no Go types for the errors that all AWS services share, so programs compare their codes.
func TestErrorsAboutRequests(t *testing.T) {
	root := rootOf(t, west)
	unknownAccessKey := static(aws.Credentials{AccessKeyID: rand.Text(), SecretAccessKey: rand.Text()})
	for _, tc := range []struct {
		code   string
		option func(*kms.Options)
	}{
		{"UnrecognizedClientException", func(o *kms.Options) { o.Credentials = unknownAccessKey }},
		{"InvalidSignatureException", func(o *kms.Options) { o.Region = east }},
		{"MissingAuthenticationTokenException", withHeader(middleware.After, "Authorization")},
		{"IncompleteSignatureException", withHeader(middleware.After, "Authorization", "AWS4-HMAC-SHA256 x")},
		{"SerializationException", withHeader(middleware.Before, "Content-Type", "text/plain")},
		{"UnknownOperationException", withHeader(middleware.Before, "X-Amz-Target", "TrentService.None")},
	} {
		failsWith(t, tc.code, errorOf(root.ListKeys(t.Context(), nil, tc.option, noRetries)))
	}
	failsWith(t, "InvalidSignatureException", errorOf(withWrongSecret(t).ListKeys(t.Context(), nil, noRetries)))
}

func TestUserIsDeniedAndThrottled(t *testing.T) {
	k := rootOf(t, west).newSymmetricKey(t)
	name, user := newUser(t, k, "encrypt")
	failsWith(t, "AccessDeniedException", errorOf(user.DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: k.id})))

	// Limit the user to one symmetric operation per second, and call until it is throttled.
	meridian(t, west, "user", "limit", name, "--symmetric", "1")
	var err error
	for calls := 0; err == nil && calls < 100; calls++ {
		_, err = user.Encrypt(t.Context(), &kms.EncryptInput{KeyId: k.id, Plaintext: plaintext}, noRetries)
	}
	failsWith(t, "ThrottlingException", err)
	same(t, retry.NewStandard().IsErrorRetryable(err), true)
}

// The test calls, with an empty input, each method of the SDK's client that docs/reference/aws.md does not list as
// supported. Each call must fail with an error that names the operation. So the test also fails if the server supports
// an operation that the page does not list.
func TestEveryOtherOperationOfTheSDKIsRejectedByName(t *testing.T) {
	served := must(documented("AWS operation"))(t)
	withoutValidation := kms.WithAPIOptions(func(stack *middleware.Stack) error {
		const step = "OperationInputValidation"
		if _, found := stack.Initialize.Get(step); !found {
			return nil
		}
		return errorOf(stack.Initialize.Remove(step))
	})
	for method, call := range reflect.ValueOf(rootOf(t, west).Client).Methods() {
		if method.Name == "Options" || slices.Contains(served, method.Name) {
			continue
		}
		input := reflect.New(call.Type().In(1).Elem())
		results := call.Call([]reflect.Value{reflect.ValueOf(t.Context()), input, reflect.ValueOf(withoutValidation)})
		err, _ := results[1].Interface().(error)
		failsWith(t, "UnsupportedOperationException", err)
		if err != nil && !strings.Contains(err.Error(), method.Name+" is not supported") {
			t.Errorf("the message does not name the operation: %v", err)
		}
	}
}

func TestRegionWithoutQuorumIsRetryable(t *testing.T) {
	t.Parallel() // This delays the test until the others, which need this region, have finished.
	root := rootOf(t, east)
	// Freeze two of the east region's three nodes.
	for _, node := range readReadyFile(t).Regions[1].Nodes[1:] {
		signal := func(s syscall.Signal) {
			if err := syscall.Kill(node.PID, s); err != nil {
				t.Error(err)
			}
		}
		t.Cleanup(func() { signal(syscall.SIGCONT) })
		signal(syscall.SIGSTOP)
	}
	var err error
	for err == nil { // the first node serves until its lease ends
		_, err = root.Encrypt(t.Context(), &kms.EncryptInput{KeyId: new("alias/demo"), Plaintext: plaintext}, noRetries)
	}
	failsAs[*types.KMSInternalException](t, err)
	same(t, retry.NewStandard().IsErrorRetryable(err), true)
}
