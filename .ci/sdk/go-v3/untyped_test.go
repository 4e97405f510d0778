package v3

import (
	"bytes"
	"maps"
	"net/http"
	"slices"
	"strconv"

	openapiutil "github.com/alibabacloud-go/darabonba-openapi/v2/utils"
	"github.com/alibabacloud-go/tea/dara"
	"github.com/alibabacloud-go/tea/tea"
)

// requestStyle is an HTTP method, and the place of the parameters: "query", "form", or "both", which alternates between
// the two.
type requestStyle struct{ method, place string }

// testUntypedRequests sends the same requests in each style through CallApi, which takes the action and its parameters
// as plain strings. Terraform and Alibaba Cloud's command line use that function. The SDK's typed methods always send a
// POST with all parameters in the query.
func testUntypedRequests(c, _ *caller) {
	key, text := c.newKey(), c.random(4096)
	context := `{"app":"payments","ordre":"n° 7 & 8 = <15>"}`
	for _, style := range []requestStyle{{"POST", "query"}, {"POST", "form"}, {"POST", "both"}, {"GET", "query"}} {
		for range c.clients {
			encrypted := c.callUntyped(style, "Encrypt",
				map[string]string{"KeyId": key, "Plaintext": *encode(text), "EncryptionContext": context})
			blob, ok := encrypted["CiphertextBlob"].(string)
			if !ok {
				c.Fatalf("Encrypt returned %v, want a CiphertextBlob", encrypted)
			}
			decrypted := c.callUntyped(style, "Decrypt", map[string]string{
				"CiphertextBlob": blob, "EncryptionContext.app": "payments", "EncryptionContext.ordre": "n° 7 & 8 = <15>",
			})
			if plaintext, ok := decrypted["Plaintext"].(string); !ok || !bytes.Equal(c.decode(&plaintext), text) {
				c.Errorf("%s, parameters in the %s: Decrypt returned a wrong plaintext", style.method, style.place)
			}
		}
	}
	c.checkOtherRequests(key)
}

// checkOtherRequests protects a key as Terraform does, and sends an unsupported parameter and an unsupported method.
func (c *caller) checkOtherRequests(key string) {
	c.Helper()
	query := requestStyle{"POST", "query"}
	c.callUntyped(query, "SetDeletionProtection", map[string]string{"KeyId": key, "EnableDeletionProtection": "true"})
	if got := tea.StringValue(c.describe(key).DeletionProtection); got != "Enabled" {
		c.Errorf(`deletion protection %s; want "Enabled"`, got)
	}
	c.callUntyped(query, "SetDeletionProtection", map[string]string{"KeyId": key, "EnableDeletionProtection": "false"})
	_, err := c.send(query, "GenerateDataKey", map[string]string{"KeyId": key, "Recipient": `{"a":"b"}`})
	c.checkError("Recipient", err, http.StatusBadRequest, "UnsupportedOperation")
	_, err = c.send(requestStyle{"PUT", "query"}, "DescribeRegions", nil)
	c.checkError("PUT", err, http.StatusForbidden, "UnsupportedHTTPMethod")
}

func (c *caller) callUntyped(style requestStyle, action string, parameters map[string]string) map[string]any {
	c.Helper()
	response, err := c.send(style, action, parameters)
	if err != nil {
		c.Fatalf("%s, parameters in the %s: %s: %v", style.method, style.place, action, err)
	}
	return response
}

// send sends an untyped request to the next node, and returns the body of the response.
func (c *caller) send(style requestStyle, action string, parameters map[string]string) (map[string]any, error) {
	request := &openapiutil.OpenApiRequest{Query: map[string]*string{}}
	form := map[string]any{}
	inForm := style.place == "form"
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		if inForm {
			form[name] = parameters[name]
		} else {
			request.Query[name] = tea.String(parameters[name])
		}
		inForm = inForm != (style.place == "both")
	}
	if len(form) > 0 {
		request.Body = form
	}
	response, err := c.node().CallApi(&openapiutil.Params{
		Action: &action, Version: tea.String("2016-01-20"), Protocol: &c.scheme, Method: &style.method,
		Pathname: tea.String("/"), AuthType: tea.String("AK"), Style: tea.String("RPC"),
		ReqBodyType: tea.String("formData"), BodyType: tea.String("json"),
	}, request, &dara.RuntimeOptions{})
	if err != nil {
		return nil, err
	}
	body, ok := response["body"].(map[string]any)
	if !ok {
		c.Fatalf("%s returned %s; want a JSON object as the body", action, strconv.Quote(tea.Prettify(response)))
	}
	return body, nil
}
