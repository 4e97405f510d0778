package classic

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"net/http"

	"github.com/aliyun/alibaba-cloud-sdk-go/sdk/requests"
)

// testUntypedRequests sends requests with the action and its parameters as plain strings, as Terraform and Alibaba
// Cloud's command line do. Unlike the SDK's typed requests, they can have any parameter, and can put it in the body.
func testUntypedRequests(c, _ *caller) {
	key := c.createKey(nil)
	text := []byte("text")
	request := map[string]string{"KeyId": key.KeyId, "Plaintext": encode(text), "EncryptionContext": payments}
	for _, place := range []string{"query", "form", "both"} {
		if place != "query" && c.method == http.MethodGet {
			continue
		}
		var result struct{ CiphertextBlob string }
		c.callUntyped("Encrypt", place, request, &result)
		if got := c.decrypt(result.CiphertextBlob, payments); !bytes.Equal(got, text) {
			c.Errorf("parameters in the %s: decrypted %q, want %q", place, got, text)
		}
	}
	// The SDK's request type for SetDeletionProtection has no field KeyId, so only an untyped request can send it.
	for range c.region.Endpoints {
		c.callUntyped("SetDeletionProtection", "query",
			map[string]string{"KeyId": key.KeyId, "EnableDeletionProtection": "true"}, nil)
		if got := c.describe(key.KeyId).DeletionProtection; got != "Enabled" {
			c.Errorf(`deletion protection %s; want "Enabled"`, got)
		}
		c.callUntyped("SetDeletionProtection", "query", map[string]string{
			"KeyId": key.KeyId, "ProtectedResourceArn": key.Arn, "EnableDeletionProtection": "False"}, nil)
		if got := c.describe(key.KeyId).DeletionProtection; got != "Disabled" {
			c.Errorf(`deletion protection %s; want "Disabled"`, got)
		}
	}
	blob := c.encrypt(key.KeyId, text, "").CiphertextBlob
	rejected := []struct {
		action     string
		parameters map[string]string
		status     int
		code       string
	}{
		{"Decrypt", map[string]string{"CiphertextBlob": blob, "Recipient": `{"KeyEncryptionAlgorithm":"RSAES_OAEP_SHA_256"}`},
			400, "UnsupportedOperation"},
		{"GenerateDataKey", map[string]string{"KeyId": key.KeyId, "Recipient": `{"a":"b"}`}, 400, "UnsupportedOperation"},
		{"SetDeletionProtection", map[string]string{"EnableDeletionProtection": "true"}, 400, "MissingParameter"},
		{"SetDeletionProtection", map[string]string{"KeyId": unknownID, "ProtectedResourceArn": key.Arn,
			"EnableDeletionProtection": "true"}, 400, "InvalidParameter"},
		{"TagResource", map[string]string{"KeyId": key.KeyId, "CertificateId": unknownID, "Tags": "[]"},
			400, "InvalidParameter"},
		{"TagResources", map[string]string{"ResourceType": "key", "ResourceId.1": key.KeyId, "Tag.2.Key": "a gap"},
			400, "InvalidParameter"},
		{"ConnectKmsInstance", nil, 404, "InvalidAction.NotFound"},
	}
	for _, r := range rejected {
		_, err := c.client.ProcessCommonRequest(c.untypedRequest(r.action, "query", r.parameters))
		c.checkError(r.action, err, r.status, r.code)
	}
	// The SDK's types omit empty values, so only an untyped request can send one.
	c.callUntyped("TagResources", "query",
		map[string]string{"ResourceType": "key", "ResourceId.1": key.KeyId, "Tag.1.Key": "empty", "Tag.1.Value": ""}, nil)
	c.wantTags(key.KeyId, tags{"empty": ""})
	c.callUntyped("UpdateKeyDescription", "query", map[string]string{"KeyId": key.KeyId, "Description": ""}, nil)
	checkDescribeKeyring(c, key.KeyId)
}

// checkDescribeKeyring calls DescribeKeyring, an action that only Meridian has. The fields of its response are strings
// that contain JSON, even if the response is XML.
func checkDescribeKeyring(c *caller, keyID string) {
	var response struct{ Keyring, Key string }
	request := c.untypedRequestFor(meridianVersion, "DescribeKeyring", "query", map[string]string{"KeyId": keyID})
	c.sendUntyped(request, &response)
	var keyring struct{ Holders []struct{ Name string } }
	if err := json.Unmarshal([]byte(response.Keyring), &keyring); err != nil || len(keyring.Holders) == 0 {
		c.Errorf("DescribeKeyring returns no holders: %s (%v)", response.Keyring, err)
	}
	var key struct{ Stage string }
	if err := json.Unmarshal([]byte(response.Key), &key); err != nil || key.Stage != "exists" {
		c.Errorf("DescribeKeyring describes an existing key as %s (%v)", response.Key, err)
	}
}

// callUntyped sends an untyped request to the next node, and decodes the response into result unless that is nil.
func (c *caller) callUntyped(action, place string, parameters map[string]string, result any) {
	c.Helper()
	c.sendUntyped(c.untypedRequest(action, place, parameters), result)
}

func (c *caller) sendUntyped(request *requests.CommonRequest, result any) {
	c.Helper()
	action := request.ApiName
	response, err := c.client.ProcessCommonRequest(request)
	if err != nil {
		c.Fatalf("%s: %v", action, err)
	}
	if result == nil {
		return
	}
	if c.format == "XML" {
		err = xml.Unmarshal(response.GetHttpContentBytes(), result)
	} else {
		err = json.Unmarshal(response.GetHttpContentBytes(), result)
	}
	if err != nil {
		c.Fatalf("%s returned %s: %v", action, response.GetHttpContentString(), err)
	}
}

// The values of the parameter Version that select the RAM API (users and policies) and Meridian's own API.
const ramVersion, meridianVersion = "2015-05-01", "2026-11-01"

// untypedRequestFor is like untypedRequest, but selects the API by its version string.
func (c *caller) untypedRequestFor(version, action, place string, parameters map[string]string) *requests.CommonRequest {
	c.Helper()
	request := c.untypedRequest(action, place, parameters)
	request.Version = version
	return request
}

// untypedRequest builds a KMS request for the next node. The argument place says where the request's parameters go:
// "query", "form", or "both", which alternates between the two.
func (c *caller) untypedRequest(action, place string, parameters map[string]string) *requests.CommonRequest {
	c.Helper()
	request := requests.NewCommonRequest()
	request.Product, request.Version, request.ApiName = "Kms", "2016-01-20", action
	endpoints := c.region.HTTPEndpoints
	if c.scheme == "https" {
		endpoints = c.region.Endpoints
	}
	request.Scheme, request.Method, request.AcceptFormat = c.scheme, c.method, c.format
	request.Domain = endpoints[c.next][len(c.scheme+"://"):]
	c.next = (c.next + 1) % len(endpoints)
	inForm := place == "form"
	for name, value := range parameters {
		if inForm {
			request.FormParams[name] = value
		} else {
			request.QueryParams[name] = value
		}
		inForm = inForm != (place == "both")
	}
	return request
}
