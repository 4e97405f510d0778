package target

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"meridian/cmd/meridian/internal/cli/cliout"
)

// awsProbeTimeout limits the request that finds out whether a node serves the AWS API.
const awsProbeTimeout = 5 * time.Second

// AWSEnviron returns the environment variables with which clients of the AWS API reach a region. They
// include the access key's secret. AWS_ENDPOINT_URL is left out, because it would also redirect S3 and other services.
func AWSEnviron(r *ReadyRegion) []string {
	return append([]string{
		"AWS_ACCESS_KEY_ID=" + r.AccessKeyID,
		"AWS_SECRET_ACCESS_KEY=" + r.AccessKeySecret,
	}, AWSEnvironWithoutKey(r)...)
}

// AWSEnvironWithoutKey is like AWSEnviron without the access key, which it does not clear either.
func AWSEnvironWithoutKey(r *ReadyRegion) []string {
	return withCleared(awsRegionEnviron(r), targetVariables, awsSessionVariables)
}

// awsRegionEnviron returns the variables of AWSEnviron that do not depend on the kind of credentials. They also direct
// meridian to the region, which would otherwise turn to the default login.
func awsRegionEnviron(r *ReadyRegion) []string {
	environ := []string{
		"AWS_REGION=" + r.ID,
		"AWS_DEFAULT_REGION=" + r.ID, // boto3 reads only this name
		"AWS_ENDPOINT_URL_KMS=" + r.SDKEndpoint(),
		"AWS_ENDPOINT_URL_STS=" + r.SDKEndpoint(),
		"AWS_EC2_METADATA_DISABLED=true",
	}
	environ = append(environ, targetEnviron(r)...)
	if !r.hasCompleteCAFile() {
		return environ
	}
	// The bundle replaces the system's CAs for every AWS service, so a file that includes them is better.
	bundle := TrustFile(r.CAFile)
	if _, err := os.Stat(bundle); err != nil {
		bundle = r.CAFile
	}
	return append(environ, "AWS_CA_BUNDLE="+bundle)
}

// WarnWithoutAWS writes a warning to w unless the node at endpoint serves the AWS API. ca holds PEM certificates to
// trust in addition to the system's.
func WarnWithoutAWS(ctx context.Context, w io.Writer, endpoint string, ca []byte) {
	served, err := servesAWS(ctx, endpoint, ca)
	if err != nil {
		fmt.Fprintln(w, cliout.Printable("Warning: could not check that the region serves the AWS API: "+err.Error()))
	} else if !served {
		fmt.Fprintf(w, "Warning: %s does not serve the AWS API. Set aws.enabled on every node, and restart them one "+
			"by one.\n", endpoint)
	}
}

// MayServeAWS reports false only if the target is known not to serve the AWS API.
func (t *Target) MayServeAWS(ctx context.Context) bool {
	served, err := servesAWS(ctx, t.Endpoints[0], t.CA)
	return served || err != nil
}

// servesAWS sends an AWS request without credentials. Only a node that serves the API asks for them.
func servesAWS(ctx context.Context, endpoint string, ca []byte) (bool, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		return false, err
	}
	roots.AppendCertsFromPEM(ca)
	client := &http.Client{
		Timeout: awsProbeTimeout,
		Transport: &http.Transport{
			Proxy:             http.ProxyFromEnvironment,
			TLSClientConfig:   &tls.Config{RootCAs: roots},
			DisableKeepAlives: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, http.NoBody)
	if err != nil {
		return false, err
	}
	request.Header.Set("Content-Type", "application/x-amz-json-1.1")
	request.Header.Set("X-Amz-Target", "TrentService.ListKeys")
	response, err := client.Do(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	errorType := response.Header.Get("X-Amzn-Errortype")
	if response.StatusCode >= http.StatusInternalServerError || errorType == "ThrottlingException" {
		return false, fmt.Errorf("%s is busy or unavailable (status %d)", endpoint, response.StatusCode)
	}
	return errorType == "MissingAuthenticationTokenException", nil
}
