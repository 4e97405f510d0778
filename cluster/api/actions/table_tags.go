package actions

import "meridian/cluster/api/protocol"

// Parameters of the tag actions.
var (
	taggedKeyParam     = ParamSpec{Name: "KeyId", Type: TypeKeyID, Note: "key id or key ARN; needed, since secrets and certificates are not served"}
	secretNameParam    = ParamSpec{Name: "SecretName", InvalidReason: "secrets are not served here; send KeyId"}
	certificateIDParam = ParamSpec{Name: "CertificateId", InvalidReason: "certificates are not served here; send KeyId"}
	regionParam        = ParamSpec{Name: "RegionId", Note: "ignored"}
	resourceTypeParam  = ParamSpec{Name: "ResourceType", Required: true, Enum: []string{"key", "secret"}, Note: "secrets are not served"}
	resourceIDsParam   = ParamSpec{Name: "ResourceId", Type: TypeList, Required: true, Max: maxTaggedKeys, Note: "ResourceId.N: key ids or key ARNs"}
	numberedTagsParam  = ParamSpec{Name: "Tag", Type: TypeStructList, Required: true, Max: maxTags, Note: "Tag.N.Key and Tag.N.Value"}
)

func optional(p ParamSpec) ParamSpec {
	p.Required = false
	return p
}

var tagActions = []Action{
	{
		Name: protocol.ActionTagResource, Handle: handleTagResource,
		Summary: "Sets tags on one key; a tag that is there gets the new value.",
		Params:  []ParamSpec{required(tagsParam), taggedKeyParam, secretNameParam, certificateIDParam},
		Errors:  keyErrors(protocol.CodeInvalidParameter, protocol.CodeRejectedLimitExceeded, protocol.CodeMissingParameter),
	},
	{
		Name: protocol.ActionUntagResource, Handle: handleUntagResource,
		Summary: "Takes tags off one key; one that is not there is no error.",
		Params: []ParamSpec{
			{Name: "TagKeys", Type: TypeJSON, Required: true, Note: "list of tag keys, at most 20"}, taggedKeyParam, secretNameParam, certificateIDParam,
		},
		Errors: keyErrors(protocol.CodeInvalidParameter, protocol.CodeMissingParameter),
	},
	{
		Name: protocol.ActionListResourceTags, Handle: handleListResourceTags,
		Summary:        "Lists the tags of one key.",
		Params:         []ParamSpec{keyIDParam},
		ResponseFields: []ResponseField{{"Tags.Tag[].KeyId", "string", ""}, {"Tags.Tag[].TagKey", "string", ""}, {"Tags.Tag[].TagValue", "string", ""}},
		Errors:         keyErrors(),
	},
	{
		Name: protocol.ActionTagResources, Handle: handleTagResources,
		Summary: "Sets tags on several keys, on all or none.",
		Params:  []ParamSpec{regionParam, resourceTypeParam, resourceIDsParam, numberedTagsParam},
		Errors:  []string{protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameter, protocol.CodeRejectedLimitExceeded},
	},
	{
		Name: protocol.ActionUntagResources, Handle: handleUntagResources,
		Summary: "Takes tags off several keys, off all or none.",
		Params: []ParamSpec{
			regionParam, resourceTypeParam, resourceIDsParam,
			{Name: "TagKey", Type: TypeList, Max: maxTags, Note: "TagKey.N"},
			{Name: "All", Type: TypeBoolean, Default: "false", Note: "true, and no TagKey: every tag"},
		},
		Errors: []string{protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameter, protocol.CodeMissingParameter},
	},
	{
		Name: protocol.ActionListTagResources, Handle: handleListTagResources,
		Summary: "Lists tags by key, by tag, or both; 200 rows an answer. Keys that the caller may not see are left out.",
		Params: []ParamSpec{
			regionParam, resourceTypeParam, optional(resourceIDsParam), optional(numberedTagsParam), {Name: paramNextToken, Note: "from the answer before; only for the same caller and query"},
		},
		ResponseFields: []ResponseField{
			{"TagResources.TagResource[].ResourceId", "string", ""}, {"TagResources.TagResource[].ResourceType", "string", "key"},
			{"TagResources.TagResource[].TagKey", "string", ""}, {"TagResources.TagResource[].TagValue", "string", ""},
			{"NextToken", "string", "absent at the end"},
		},
		Errors: []string{protocol.CodeInvalidParameter},
	},
}
