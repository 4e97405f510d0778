package aws

import (
	"net/url"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

// stsVersion is the version of the STS API. Programs such as OpenTofu call it to check their credentials.
const stsVersion = "2011-06-15"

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
	if err != nil || form.Encode() != "Action=GetCallerIdentity&Version="+stsVersion {
		return nil
	}
	return getCallerIdentity
}

func respondCallerIdentity(x *Exchange, native object, out *wire.Response) {
	principal := native.text("Arn")
	resource := principal[strings.LastIndexByte(principal, ':')+1:] // root or user/NAME
	out.Object("GetCallerIdentityResult")
	out.Text("Arn", "arn:aws:iam::"+x.account+":"+resource)
	out.Text("UserId", native.text("UserId"))
	out.Text("Account", x.account)
	out.End()
	out.Object("ResponseMetadata")
	out.Text("RequestId", x.call.RequestID)
	out.End()
}
