package actions

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// maxListBytes bounds a list of names in an audit record.
const maxListBytes = 2048

// recordGrant adds to the audit record the grants that the request's parameters do not show: a policy's SHA-256, a key
// policy's principals, the names of changed tags, and an imported user's policies and access key ids. An auditor can
// then tell which users got access without the state of that time. Tags count because conditions on them grant access.
// Their values are the users' data, and are left out.
func (c *Call) recordGrant(command *storepb.Command) {
	var m auditlog.Fields
	switch b := command.Body.(type) {
	case *storepb.Command_CreateKey:
		m = appendTagKeys(appendKeyPolicy(m, b.CreateKey.Policy), b.CreateKey.Tags)
	case *storepb.Command_SetKeyPolicy:
		m = appendKeyPolicy(m, b.SetKeyPolicy.Policy)
	case *storepb.Command_TagKeys:
		m = appendTagKeys(m, b.TagKeys.Tags)
	case *storepb.Command_UntagKeys:
		m = appendList(m, "TagKeys", b.UntagKeys.TagKeys)
	case *storepb.Command_SetNamedPolicy:
		m = c.appendNamedPolicy(m, b.SetNamedPolicy)
	case *storepb.Command_SetIssuer:
		m = appendIssuer(m, b.SetIssuer.Issuer)
	case *storepb.Command_SetLockOuts:
		m = appendList(m.Text("IssuerId", b.SetLockOuts.IssuerId), "People", b.SetLockOuts.People)
	case *storepb.Command_SetUser:
		if c.Action.TakesRows { // an import; other actions name their one policy or access key in a parameter
			m = appendImportedUser(m, b.SetUser.User)
		}
	}
	if len(m) > 0 {
		c.Record.SetGrantParams(m)
	}
}

// appendIssuer appends an issuer's id, its name and the ids of its keys.
func appendIssuer(m auditlog.Fields, issuer *storepb.Issuer) auditlog.Fields {
	return appendList(m.Text("IssuerId", issuer.Id).Text("IssuerName", issuer.Name), "KeyIds", issuer.KeySet.KeyIDs())
}

func appendList(m auditlog.Fields, name string, items []string) auditlog.Fields {
	return m.Text(name, audit.Truncate(strings.Join(items, ","), maxListBytes))
}

// appendPolicyDigest appends the document's SHA-256 as the field PolicySHA256, unless the document is empty.
func appendPolicyDigest(m auditlog.Fields, document string) auditlog.Fields {
	if document == "" {
		return m
	}
	sum := sha256.Sum256([]byte(document))
	return m.Text("PolicySHA256", hex.EncodeToString(sum[:]))
}

// appendKeyPolicy appends a key policy's digest and principals. It appends nothing if the document does not parse.
func appendKeyPolicy(m auditlog.Fields, document string) auditlog.Fields {
	p, err := policy.ParseKey(document)
	if err != nil { // the key has no policy
		return m
	}
	var principals, excepted []string
	for _, s := range p.Statements {
		principals = append(principals, s.Principals...)
		excepted = append(excepted, s.NotPrincipals...)
	}
	slices.Sort(principals)
	m = appendList(appendPolicyDigest(m, document), "Principals", slices.Compact(principals))
	if excepted == nil {
		return m
	}
	slices.Sort(excepted)
	return appendList(m, "NotPrincipals", slices.Compact(excepted))
}

// appendNamedPolicy appends the digest of the request's policy document, or else of the document that is in force
// afterwards. For an import it also appends the policy's name.
func (c *Call) appendNamedPolicy(m auditlog.Fields, set *storepb.SetNamedPolicy) auditlog.Fields {
	if c.Action.TakesRows {
		m = m.Text(ParamPolicyName, set.Name)
	}
	if document := c.Params.Value(ParamPolicyDocument); document != "" &&
		slices.ContainsFunc(c.Action.Params, isDocumentParam) {
		return appendPolicyDigest(m, document)
	}
	return appendPolicyDigest(m, set.Policy.Default().GetDocument())
}

func isDocumentParam(p ParamSpec) bool { return p.Name == ParamPolicyDocument }

func appendTagKeys(m auditlog.Fields, tags []*storepb.Tag) auditlog.Fields {
	var keys []string
	for _, tag := range tags {
		keys = append(keys, tag.Key)
	}
	return appendList(m, "TagKeys", keys)
}

// appendImportedUser appends the names of the user's policies and the ids of its access keys.
func appendImportedUser(m auditlog.Fields, u *storepb.User) auditlog.Fields {
	var policies, accessKeys []string
	for _, a := range u.GetPolicies() {
		policies = append(policies, a.Name)
	}
	for _, k := range u.GetAccessKeys() {
		accessKeys = append(accessKeys, k.Id)
	}
	return appendList(appendList(m, "Policies", policies), "AccessKeys", accessKeys)
}
