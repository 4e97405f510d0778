package external

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"

	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto/blobtext"
)

// awsKMS is AWS KMS in one region.
type awsKMS struct {
	cfg         Config
	service     *remote.Service
	client      *kms.Client
	credentials aws.Credentials // those at the start
	description string
}

const (
	// maxAWSBlobBytes and maxAWSKeyBytes are the limits of the fields CiphertextBlob and KeyId.
	maxAWSBlobBytes = 6144
	maxAWSKeyBytes  = 2048
)

var awsRegion = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)

// openAWS loads the SDK's default configuration, and retrieves the credentials once.
func openAWS(ctx context.Context, cfg Config, region string) (*awsKMS, error) {
	if !awsRegion.MatchString(region) {
		return nil, errors.New("want aws:REGION, such as aws:eu-west-1")
	}
	metadata := imds.ClientDisabled
	if cfg.InstanceMetadata {
		metadata = imds.ClientDefaultEnableState
	}
	httpClient := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.MaxIdleConns = maxIdleConnections
		t.MaxIdleConnsPerHost = maxIdleConnections
	})
	settings, err := config.LoadDefaultConfig(
		ctx, config.WithRegion(region), config.WithHTTPClient(httpClient), config.WithLogger(logging.Nop{}),
		config.WithEC2IMDSClientEnableState(metadata),
		config.WithDefaultsMode(aws.DefaultsModeLegacy), // the mode "auto" asks the instance metadata service
	)
	if err != nil {
		return nil, err
	}
	provider := markedProvider{settings.Credentials}
	a := &awsKMS{cfg: cfg}
	a.client = kms.NewFromConfig(settings, func(o *kms.Options) {
		o.Credentials = provider
		o.Retryer = aws.NopRetryer{} // the service retries, so that the run sees the throttling
	})
	endpoint, err := a.resolveEndpoint(ctx)
	if err == nil {
		_, err = parseEndpoint(cfg, endpoint)
	}
	if err != nil {
		return nil, fmt.Errorf("the endpoint of AWS KMS: %w", err)
	}
	a.service = remote.NewService(cfg.Name, endpoint)
	a.credentials, err = provider.Retrieve(ctx)
	if err != nil {
		hint := ""
		if !cfg.InstanceMetadata {
			hint = "; to use the role of an EC2 instance, pass --aws-instance-metadata"
		}
		return nil, fmt.Errorf("%w: %w%s", ErrNotConfigured, err, hint)
	}
	a.description = fmt.Sprintf("%s, with the access key %s", endpoint, a.credentials.AccessKeyID)
	if a.client.Options().BaseEndpoint != nil {
		a.description += "; AWS_ENDPOINT_URL_KMS, AWS_ENDPOINT_URL or the profile has set this endpoint"
	}
	return a, nil
}

// resolveEndpoint returns the URL that the client calls.
func (a *awsKMS) resolveEndpoint(ctx context.Context) (string, error) {
	o := a.client.Options()
	endpoint, err := o.EndpointResolverV2.ResolveEndpoint(ctx, kms.EndpointParameters{
		Region:       &o.Region,
		Endpoint:     o.BaseEndpoint,
		UseFIPS:      new(o.EndpointOptions.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled),
		UseDualStack: new(o.EndpointOptions.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled),
	})
	return endpoint.URI.String(), err
}

// markedProvider marks the errors of a provider of credentials. They can hold a denial by STS, which must not be taken
// for the denial of a row.
type markedProvider struct{ aws.CredentialsProvider }

func (p markedProvider) Retrieve(ctx context.Context) (aws.Credentials, error) {
	credentials, err := p.CredentialsProvider.Retrieve(ctx)
	if err != nil {
		err = &remote.SourceError{Status: http.StatusForbidden, Err: fmt.Errorf("no AWS credentials: %v", err)}
	}
	return credentials, err
}

func (a *awsKMS) Service() *remote.Service { return a.service }
func (a *awsKMS) Realm() string            { return a.cfg.Name }
func (a *awsKMS) RowsPerCall() int         { return 1 }
func (a *awsKMS) Address() string          { return a.service.Endpoints()[0] }
func (a *awsKMS) Describe() string         { return a.description }

// Close does nothing, because the SDK does not give up its transport.
func (a *awsKMS) Close() {}

// Check does nothing, because every call of AWS KMS needs a permission that the run may lack.
func (a *awsKMS) Check(context.Context) error { return nil }

func (a *awsKMS) IsCredential(name, value string) bool {
	names := []string{
		"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY", "AWS_SESSION_TOKEN",
		"AWS_SECURITY_TOKEN", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_CONFIG_FILE",
		"AWS_SHARED_CREDENTIALS_FILE",
	}
	secrets := []string{a.credentials.SecretAccessKey, a.credentials.SessionToken}
	return slices.Contains(names, name) || strings.HasPrefix(name, "AWS_CONTAINER_") ||
		value != "" && slices.Contains(secrets, strings.TrimSpace(value))
}

func (a *awsKMS) KeyOf(row *rowfile.Row) (remote.SourceKey, *rowfile.RowError) {
	switch {
	case len(row.Blob) == 0 || len(row.Blob) > maxAWSBlobBytes || blobtext.IsVault(row.Blob):
		return remote.SourceKey{}, rowfile.RowErrorf(
			rowfile.CodeNoBlob, "the value is not a ciphertext of AWS KMS; %s", EnvelopeAdvice,
		)
	case len(row.SourceKey) > maxAWSKeyBytes:
		return remote.SourceKey{}, rowfile.RowErrorf(rowfile.CodeNoSource, "the name of the row's source key is too long")
	}
	return remote.SourceKey{}, nil
}

func (a *awsKMS) Decrypt(ctx context.Context, rows []*rowfile.Row) (remote.Results, error) {
	results := make(remote.Results, len(rows))
	for i, row := range rows {
		var err error
		results[i], err = a.decrypt(ctx, row)
		if err != nil {
			return results, err
		}
	}
	return results, nil
}

func (a *awsKMS) decrypt(ctx context.Context, row *rowfile.Row) (r remote.Result, err error) {
	_, r.Err = a.KeyOf(row)
	if r.Err != nil {
		return r, nil
	}
	if err := a.service.AwaitRate(ctx, 1); err != nil {
		return r, err
	}
	input := &kms.DecryptInput{CiphertextBlob: row.Blob, EncryptionContext: rowfile.ContextMap(row.Context)}
	if row.SourceKey != "" {
		input.KeyId = &row.SourceKey
	}
	r.Err, err = remote.SplitRowError(a.call(ctx, func(ctx context.Context) (string, error) {
		output, err := a.client.Decrypt(ctx, input)
		if err != nil {
			return "", err
		}
		r.Data = output.Plaintext
		requestID, _ := middleware.GetRequestIDMetadata(output.ResultMetadata)
		r.Key.Name, err = keyOfARN(aws.ToString(output.KeyId))
		return requestID, err
	}))
	return r, err
}

// awsKeyARN matches the ARN of a key.
var awsKeyARN = regexp.MustCompile(`^arn:[a-z-]+:kms:[a-z0-9-]+:\d+:key/[\w-]+$`)

// keyOfARN returns the name of a key. It is the ARN with a colon for the slash, which separates the parts of a name in
// a journal. The id alone would not find the key of another account.
func keyOfARN(arn string) (string, error) {
	const maxBytes = 256 // the name is stored
	if len(arn) > maxBytes || !awsKeyARN.MatchString(arn) {
		return "", &remote.SourceError{Err: errors.New("the response to Decrypt does not have the ARN of a key")}
	}
	return strings.Replace(arn, ":key/", ":key:", 1), nil
}

// arnOfKey is the inverse of keyOfARN. It returns a key id unchanged.
func arnOfKey(key string) string { return strings.Replace(key, ":key:", ":key/", 1) }

// Names returns the key's ARN, its id, its name in a journal, and its aliases with their ARNs.
func (a *awsKMS) Names(ctx context.Context, key string, withAliases bool) ([]string, error) {
	arn := arnOfKey(key)
	_, id, _ := strings.Cut(arn, "/")
	names := []string{arn, id, key}
	input := &kms.ListAliasesInput{KeyId: &arn}
	pages := kms.NewListAliasesPaginator(a.client, input, func(o *kms.ListAliasesPaginatorOptions) {
		o.StopOnDuplicateToken = true
	})
	for withAliases && pages.HasMorePages() {
		err := a.call(ctx, func(ctx context.Context) (string, error) {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return "", err
			}
			for _, alias := range page.Aliases {
				names = append(names, aws.ToString(alias.AliasName), aws.ToString(alias.AliasArn))
			}
			return "", nil
		})
		if rowErr, ok := errors.AsType[*rowfile.RowError](err); ok {
			rowErr.Reason = fmt.Sprintf("allow kms:ListAliases, or pass only rules like --map '%s => alias/NAME': %s", id, rowErr.Reason)
		}
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}

func (a *awsKMS) CheckKey(ctx context.Context, key remote.SourceKey) error {
	var state types.KeyState
	err := a.call(ctx, func(ctx context.Context) (string, error) {
		output, err := a.client.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: new(arnOfKey(key.Name))})
		if err == nil && output.KeyMetadata != nil {
			state = output.KeyMetadata.KeyState
		}
		return "", err
	})
	if err == nil && state != types.KeyStateEnabled {
		return rowfile.RowErrorf("KMSInvalidStateException", "the key's state is %s", cmp.Or(state, "unknown"))
	}
	return err
}

// awsRowErrors lists the errors that concern one ciphertext or key. All others stop the run.
var awsRowErrors = []string{
	"AccessDeniedException", "DisabledException", "IncorrectKeyException", "InvalidArnException",
	"InvalidCiphertextException", "InvalidKeyUsageException", "KMSInvalidStateException", "NotFoundException",
	"ValidationException",
}

// awsCredentialErrors lists the errors that mean that AWS does not accept the credentials.
var awsCredentialErrors = []string{
	"ExpiredTokenException", "ExpiredToken", "UnrecognizedClientException", "InvalidClientTokenId",
}

// call makes a call with retries. do returns the request id of a success.
func (a *awsKMS) call(ctx context.Context, do func(context.Context) (string, error)) error {
	err := a.service.Retry(ctx, func(int) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
		defer cancel()
		requestID, err := do(ctx)
		return requestID, classifyAWSError(err)
	})
	apiErr, ok := errors.AsType[smithy.APIError](err)
	switch {
	case !ok || !slices.Contains(awsRowErrors, apiErr.ErrorCode()):
		return err
	case apiErr.ErrorCode() == "AccessDeniedException":
		return &rowfile.RowError{Code: remote.CodeDenied, Reason: apiErr.ErrorMessage()}
	case apiErr.ErrorCode() == "InvalidCiphertextException":
		reason := cmp.Or(apiErr.ErrorMessage(), "the ciphertext is corrupt, or has another encryption context")
		return rowfile.RowErrorf(apiErr.ErrorCode(), "%s; %s", strings.TrimSuffix(reason, "."), EnvelopeAdvice)
	}
	return &rowfile.RowError{Code: apiErr.ErrorCode(), Reason: cmp.Or(apiErr.ErrorMessage(), "AWS KMS gave no reason")}
}

// classifyAWSError converts the SDK's error for a response to a [*remote.SourceError].
func classifyAWSError(err error) error {
	if marked, ok := errors.AsType[*remote.SourceError](err); ok {
		return marked
	}
	response, ok := errors.AsType[*awshttp.ResponseError](err)
	if !ok || response.HTTPStatusCode() == 0 { // no response
		return err
	}
	status := response.HTTPStatusCode()
	apiErr, ok := errors.AsType[smithy.APIError](err)
	switch {
	case !ok && status == http.StatusOK: // the SDK's error may quote the plaintext
		return errors.New("the response is cut off, or is not that of AWS KMS")
	case !ok:
		return &remote.SourceError{Status: status, Err: fmt.Errorf("HTTP status %d", status)}
	case apiErr.ErrorCode() == "ThrottlingException", apiErr.ErrorCode() == "LimitExceededException":
		status = http.StatusTooManyRequests
	case apiErr.ErrorCode() == "InvalidSignatureException": // also the code of a request whose time is too far off
		err = fmt.Errorf("%w; check this machine's clock, or renew the AWS credentials", apiErr)
		return &remote.SourceError{Status: http.StatusForbidden, Err: err}
	case slices.Contains(awsCredentialErrors, apiErr.ErrorCode()):
		return &remote.SourceError{Status: http.StatusForbidden, Err: fmt.Errorf("%w; renew the AWS credentials", apiErr)}
	}
	return &remote.SourceError{Status: status, Err: apiErr}
}
