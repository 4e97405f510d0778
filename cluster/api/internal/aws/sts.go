package aws

import (
	"net/url"
	"strings"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// Programs such as OpenTofu call GetCallerIdentity to check their credentials.
var getCallerIdentity = &operation{
	version: protocol.STSVersion,
	action:  protocol.ActionGetCallerIdentity,
	respond: respondCallerIdentity,
}

// stsOperation returns the operation that an STS form asks for, or nil if it asks for anything else.
func stsOperation(body []byte) *operation {
	const maxBytes = 256 // the form has no secrets and no further parameters
	if len(body) > maxBytes {
		return nil
	}
	form, err := url.ParseQuery(string(body))
	if err != nil || form.Encode() != "Action=GetCallerIdentity&Version="+protocol.AWSSTSVersion {
		return nil
	}
	return getCallerIdentity
}

func respondCallerIdentity(_ *Exchange, native object, out *wire.Response) {
	principal := native.text("Arn")
	resource := principal[strings.LastIndexByte(principal, ':')+1:] // root or user/NAME
	account := protocol.AWSAccount(native.text("AccountId"))
	out.Object("GetCallerIdentityResult")
	out.Text("Arn", "arn:aws:iam::"+account+":"+resource)
	out.Text("UserId", native.text("UserId"))
	out.Text("Account", account)
	out.End()
}

var assumeRoleWithWebIdentity = &operation{
	version: protocol.STSVersion,
	action:  protocol.ActionAssumeRoleWithOIDC,
	respond: respondWebIdentity,
}

// IsWebIdentityRequest reports whether a parsed request calls AssumeRoleWithWebIdentity. Its headers do not show that,
// because it is not signed.
func IsWebIdentityRequest(request *wire.Request) bool {
	return request.Anonymous && request.Claim.Version == protocol.AWSSTSVersion
}

// TranslateWebIdentity takes the place of Parse and Translate for such a request.
func (x *Exchange) TranslateWebIdentity() *wire.Error {
	x.state = state{isSTS: true, operation: assumeRoleWithWebIdentity}
	x.runAs(x.operation.version, x.operation.action)
	x.request.Format = wire.JSON
	if failure := x.checkEnvelope(x.request.HTTP); failure != nil {
		return failure
	}
	params := x.request.Params
	if params.Value(fieldWebIdentityToken) == "" {
		return wire.Missing(fieldWebIdentityToken)
	}
	for i, p := range params {
		switch p.Name {
		case "Action", "Version", "RoleArn", "RoleSessionName", "DurationSeconds", "Policy":
		case fieldWebIdentityToken:
			params[i].Name = "OIDCToken"
		case "PolicyArns": // SDKs send an empty list like this
			if p.Value == "" {
				continue
			}
			fallthrough
		default:
			const reason = "a session always has the permissions of its user"
			return errUnsupported(wire.Truncate(p.Name), reason).WithCause("", reason)
		}
	}
	params.Sort()
	return nil
}

const fieldWebIdentityToken = "WebIdentityToken"

func respondWebIdentity(x *Exchange, native object, out *wire.Response) {
	nested := func(name string) object { return x.parseNativeWith(x.parser().Object, native.text(name)) }
	credentials := nested("Credentials")
	token := nested("OIDCTokenInfo")
	user := nested("AssumedRoleUser")
	_, role, _ := strings.Cut(user.text("Arn"), ":role/")
	out.Object("AssumeRoleWithWebIdentityResult")
	out.Object("Credentials")
	out.Text("AccessKeyId", credentials.text("AccessKeyId"))
	out.Text("SecretAccessKey", credentials.text("AccessKeySecret"))
	out.Text("SessionToken", credentials.text("SecurityToken"))
	out.Text("Expiration", credentials.text("Expiration"))
	out.End()
	out.Object("AssumedRoleUser")
	out.Text("Arn", "arn:aws:sts::"+x.account+":assumed-role/"+role)
	out.Text("AssumedRoleId", user.text("AssumedRoleId"))
	out.End()
	out.Text("SubjectFromWebIdentityToken", token.text("Subject"))
	out.Text("Provider", token.text("Issuer"))
	out.End()
}
