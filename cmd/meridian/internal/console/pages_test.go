package console

import (
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/regionstatus"
	"meridian/store/storetest/must"
)

// policyOnKeys returns a policy that names the given number of keys. These keys do not exist, so the policy linter has
// to look each of them up.
func policyOnKeys(first, count int) string {
	var arns []string
	for i := range count {
		arns = append(arns, fmt.Sprintf(`"acs:kms:%s:%s:key/00000000-0000-4000-8000-%012d"`,
			regionID, clustertest.Account, first+i))
	}
	return `{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:Decrypt","Resource":[` +
		strings.Join(arns, ",") + `]}]}`
}

// repeat calls do(0) to do(count-1). The calls run concurrently, which is faster because their writes share disk syncs.
func repeat(t *testing.T, count int, do func(i int) error) {
	t.Helper()
	var group errgroup.Group
	group.SetLimit(16)
	for i := range count {
		group.Go(func() error { return do(i) })
	}
	must.OK(t, group.Wait())
}

// The region has more keys, aliases, users and policies than the console shows at once: one too many of each. Each page
// must show the given texts, and make exactly the given number of API calls. On the page of users, most calls come from
// the policy linter, which stops after maxLintLookups (40) lookups.
func TestPagesAreFullAndTheirCallsAreBounded(t *testing.T) {
	r := startRegion(t)
	key := r.createKey(t, "the first key")
	repeat(t, keysPerPage, func(i int) error {
		_, err := r.CallRaw(t.Context(), protocol.ActionCreateKey, nil, nil)
		return err
	})
	// A search also matches the start of the random key ids, so the aliases must not be hexadecimal.
	repeat(t, maxShownAliases+1, func(i int) error {
		_, err := r.CallRaw(t.Context(), "CreateAlias", params("KeyId", key, "AliasName", fmt.Sprintf("alias/n%02d", i)), nil)
		return err
	})
	repeat(t, usersPerPage+1, func(i int) error {
		user := params("UserName", fmt.Sprintf("user%02d", i))
		_, errUser := r.CallRaw(t.Context(), protocol.ActionCreateUser, user, nil)
		_, errKey := r.CallRaw(t.Context(), protocol.ActionCreateAccessKey, user, nil)
		return errors.Join(errUser, errKey)
	})
	repeat(t, policiesPerPage+1, func(i int) error {
		policy := params("PolicyName", fmt.Sprintf("policy%02d", i), "PolicyDocument", policyOnKeys(100*i, maxLintLookups))
		_, err := r.CallRaw(t.Context(), protocol.ActionCreatePolicy, policy, nil)
		return err
	})
	b := logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session}))
	for _, c := range []struct {
		path  string
		calls int64
		texts []string
	}{
		{"", 3, []string{"without a backup", "No backups are scheduled", "runbooks#backups-fail", "trusts no other"}},
		{"keys", 1, []string{"1 to 50 of 51", "and 46 more", `rel="next" href="?page=2"`}},
		{"keys?page=2", 1, []string{"51 to 51 of 51", `rel="prev" href="?page=1"`}},
		{"keys?page=9", 1, []string{"past the end", `rel="prev" href="?page=2"`}},
		{"keys?alias=N50", 1, []string{"1 found", ">alias/n50,"}},
		{"keys?alias=n50", 1, []string{"1 found", "A whole alias finds only its key"}},
		{"keys?alias=" + key[:18], 1, []string{"1 found", "the first key"}},
		{"keys?alias=" + url.QueryEscape(key[:8]+"…"), 1, []string{"1 found", "the first key"}},
		{"keys?alias=acs:kms:" + regionID + ":1:key/" + key, 1, []string{"1 found", "the first key"}},
		{"keys?description=FIRST+k", 1, []string{"1 found", "the first key"}},
		{"keys?state=Disabled", 1, []string{"No key matches"}},
		{"key?id=" + key, 9, []string{"the first key", "alias/n49", "and more:", "No use in the last 30 days"}},
		{"users", 55, []string{"user24", `href="?user=user25"`, "policy=policy10#", "more than 40 to look up"}},
		{"users?user=user25&policy=policy10", 46, []string{"user25", "40 findings"}},
		{"user?name=user03", 2, []string{"<h1>user03</h1>", "No policy is attached", "last used: never"}},
	} {
		r.calls.Store(0)
		b.shows(t, c.path, http.StatusOK, c.texts...)
		if got := r.calls.Load(); got != c.calls {
			t.Errorf("%q made %d API calls, want %d", c.path, got, c.calls)
		}
	}
	if page := b.page(t, "users?policy=policy10", http.StatusOK); strings.Contains(page, "could not check") {
		t.Error("a policy with exactly the maximum of lookups is reported as not fully checked")
	}
}

// HTML in a region's responses must be escaped on every page. The API rejects such markup in aliases, tags and names, so
// the test stores the placeholder MARK, and its proxy replaces that with markup in the responses.
func TestMarkupFromTheRegionIsEscaped(t *testing.T) {
	const markup = `'><script>alert(1)</script>&amp;`
	r := startRegion(t)
	key := r.createKey(t, "description-MARK")
	r.kms(t, "CreateAlias", "KeyId", key, "AliasName", "alias/alias-MARK")
	r.kms(t, "TagResource", "KeyId", key, "Tags", `[{"TagKey":"name-MARK","TagValue":"value-MARK"}]`)
	r.kms(t, "SetDeletionProtection", "ProtectedResourceArn", "acs:kms:"+regionID+":"+clustertest.Account+":key/"+key,
		"EnableDeletionProtection", "true", "DeletionProtectionDescription", "reason-MARK")
	r.ram(t, "CreateUser", "UserName", "user-MARK", "Comments", "comments-MARK")
	r.ram(t, "AttachPolicyToUser", "UserName", "user-MARK", "PolicyType", "System", "PolicyName", "AdministratorAccess")
	r.edit.Store(strings.NewReplacer("MARK", markup))
	b := logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session}))
	for path, fields := range map[string][]string{
		"keys":          {"description", "alias", "name", "value"},
		"key?id=" + key: {"description", "alias", "name", "value", "reason", "user"},
		"users":         {"user", "comments"},
	} {
		page := b.page(t, path, http.StatusOK)
		if strings.Contains(page, "<script>") {
			t.Errorf("%s contains the markup:\n%s", path, page)
		}
		for _, field := range fields {
			if !strings.Contains(html.UnescapeString(page), field+"-"+markup) {
				t.Errorf("%s does not show the %s unchanged", path, field)
			}
		}
	}
}

// Unicode's bidirectional control characters could reorder the text of a page, so they are shown as \u escapes. Hebrew
// letters stay as they are. The test's proxy replaces the placeholder MARK with the controls in the region's responses.
func TestDirectionControlsAreShownAsEscapes(t *testing.T) {
	const controls = "\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069"
	const escapes = `\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069`
	r := startRegion(t)
	key := r.createKey(t, "שלום-MARK")
	r.kms(t, "CreateAlias", "KeyId", key, "AliasName", "alias/a-MARK")
	r.kms(t, "TagResource", "KeyId", key, "Tags", `[{"TagKey":"team","TagValue":"MARK"}]`)
	r.ram(t, "CreateUser", "UserName", "app", "Comments", "comments-MARK")
	r.edit.Store(strings.NewReplacer("MARK", controls))
	b := logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session}))
	inURL := url.QueryEscape(controls)
	for path, texts := range map[string][]string{
		"keys":                {"שלום-" + escapes, "team=" + escapes, "value=" + inURL},
		"key?id=" + key:       {"<title>alias/a-" + escapes, `aria-label="Commands for alias/a-` + escapes},
		"users":               {"comments-" + escapes},
		"keys?alias=" + inURL: {`value="` + escapes},
	} {
		b.shows(t, path, http.StatusOK, texts...)
		if strings.ContainsAny(b.page(t, path, http.StatusOK), controls) {
			t.Errorf("%s contains a direction control", path)
		}
	}
}

func TestUsersShowTheirWorkloads(t *testing.T) {
	r := startRegion(t)
	r.ram(t, protocol.ActionCreateIssuer, "IssuerName", "ci", "IssuerUrl", oidctest.URL, "Audiences", oidctest.Audience,
		"Keys", oidctest.KeySet(t, oidctest.NewKey(t, "1")))
	r.ram(t, protocol.ActionCreateUser, "UserName", "app")
	r.ram(t, protocol.ActionAddUserTrust, "UserName", "app", "Issuer", "ci", "Subject", "repo:acme/<b>*")
	logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session})).shows(t, "users", http.StatusOK,
		"<bdi>repo:acme/&lt;b&gt;*</bdi>",
		"meridian user trust remove app --subject &#39;repo:acme/&lt;b&gt;*&#39;",
		"meridian user end-sessions app")
}

func TestUserPageShowsPoliciesAndCredentials(t *testing.T) {
	r := startRegion(t)
	r.ram(t, protocol.ActionCreateIssuer, "IssuerName", "ci", "IssuerUrl", oidctest.URL, "Audiences", oidctest.Audience,
		"Keys", oidctest.KeySet(t, oidctest.NewKey(t, "1")))
	r.ram(t, protocol.ActionCreateUser, "UserName", "app")
	r.ram(t, protocol.ActionCreateAccessKey, "UserName", "app")
	r.ram(t, protocol.ActionAddUserTrust, "UserName", "app", "Issuer", "ci", "Subject", "repo:acme/app")
	r.ram(t, protocol.ActionCreatePolicy, "PolicyName", "own", "PolicyDocument", policyOnKeys(7, 1))
	r.ram(t, "AttachPolicyToUser", "UserName", "app", "PolicyType", "Custom", "PolicyName", "own")
	r.ram(t, "AttachPolicyToUser", "UserName", "app", "PolicyType", "System", "PolicyName", "MeridianViewerAccess")
	keys, err := r.AccessKeys(t.Context(), "app")
	must.OK(t, err)
	b := logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session}))
	b.shows(t, "users", http.StatusOK, `href="user?name=app&amp;region=`+regionID)
	b.shows(t, "user?name=app", http.StatusOK,
		"<h3>own</h3>", "&#34;Action&#34;: &#34;kms:Decrypt&#34;", `class="findings"`,
		"<h3>MeridianViewerAccess</h3>", "meridian:SearchAuditTrail",
		"<code>"+keys[0].ID+"</code>", "<bdi>repo:acme/app</bdi>", "issuer ci")
	b.shows(t, "user?name=ap", http.StatusNotFound, "has no user")
}

func TestPagesExplainErrorsAndEmptyLists(t *testing.T) {
	r := startRegion(t)
	other := Region{ID: "cn-test-2", Err: errors.New("no access key for region cn-test-2")}
	b := logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session}, other))
	for _, c := range []struct {
		path   string
		status int
		text   string
	}{
		{"", 200, "No access key for region cn-test-2."},
		{"keys?region=cn-test-2", 200, "No access key for region cn-test-2."},
		{"keys", 200, "This region has no keys yet."},
		{"users", 200, "This region has only root."},
		{"audit", 200, "this node has no audit log"},
		{"runbooks", 200, `id="node-down"`},
		{"nothing", 404, "no page at this address"},
		{"keys?region=elsewhere", 404, "does not show a region"},
		{"key?id=alias/missing", 404, "alias/missing"},
		{"key", 400, "names no key"},
		{"user", 400, "names no user"},
		{"user?name=nobody", 404, "has no user &#34;nobody&#34;"},
		{"request?id=1", 400, "needs the id and the time"},
		{"keys?page=0", 400, "a number from 1 to 1000000"},
		{"keys?page=1000000", 200, "no keys yet"},
		{"keys?page=1000001", 400, "a number from 1 to 1000000"},
		{"keys?alias=%zz", 400, "The address is malformed"},
		{"keys?value=prod", 200, "also needs the tag&#39;s name"},
		{"keys?state=Sleeping", 200, "Invalid input"},
		{"audit?since=yesterday", 200, "Since: &#34;yesterday&#34; is neither"},
		{"audit?since=1h&until=2h", 200, "must be later than Since"},
		{"audit?before=soon", 200, "is neither"},
		{"audit?now=soon", 200, "The address is malformed"},
		{"audit?action=Decrpyt", 200, "Decrypt"},
	} {
		b.shows(t, c.path, c.status, c.text)
	}
	// The region rejects the console's access key.
	wrongKey := *r.Target
	wrongKey.Secret = []byte("not the secret")
	session, err := r.WithTarget(&wrongKey)
	must.OK(t, err)
	defer session.Client.Close()
	logIn(t, startConsole(t, Region{ID: regionID, Session: session})).
		shows(t, "", http.StatusOK, `class="badge plain">Unknown<`, "The access key was rejected")
	// The region becomes unreachable.
	r.proxy.Close()
	b.shows(t, "", http.StatusOK, "Unavailable", "runbooks#region-refuses")
	for _, path := range []string{"keys", "key?id=alias/a", "users", "audit"} {
		b.shows(t, path, http.StatusOK, "The region is unreachable")
	}
	b.shows(t, "user?name=app", http.StatusOK, `href="?name=app&amp;region=cn-test-2"`)
	b.shows(t, "key?id=K", http.StatusOK, `href="?id=K&amp;region=cn-test-2"`)
}

func TestPagesWarnOfADeletedKeyThatIsStillCalled(t *testing.T) {
	r := startRegion(t)
	id := r.createKey(t, "needed")
	r.kms(t, "ScheduleKeyDeletion", "KeyId", id, "PendingWindowInDays", "7")
	if _, err := r.CallRaw(t.Context(), "Encrypt", params("KeyId", id, "Plaintext", "AA=="), nil); err == nil {
		t.Fatal("a key that is pending deletion has encrypted")
	}
	b := logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session}))
	for _, path := range []string{"", "key?id=" + id} {
		b.shows(t, path, http.StatusOK,
			id+" is pending deletion but still called: 1 call was rejected",
			"meridian key undelete "+id,
			"runbooks#deleted-key-called",
		)
	}
}

func TestOnlyARegionWithABackupIsHealthy(t *testing.T) {
	lacking := health{"Serving, without a backup", "warn"}
	for name, c := range map[string]struct {
		backups *regionstatus.Backups
		want    health
	}{
		"not scheduled": {nil, lacking},
		"none yet":      {&regionstatus.Backups{}, lacking},
		"verified":      {&regionstatus.Backups{Newest: &protocol.BackupInfo{}}, health{"Healthy", "good"}},
	} {
		r := trusting("a")
		r.Status = regionstatus.Status{State: regionstatus.StateOK, Voters: 3, Backups: c.backups}
		if got := r.Health(); got != c.want {
			t.Errorf("%s: the region is shown as %v, want %v", name, got, c.want)
		}
	}
}

// The test's proxy adds a partner region "sh" to the node's status, and reports it as unreachable for 42 s.
func TestOverviewShowsAnUnreachablePartner(t *testing.T) {
	r := startRegion(t)
	const pair = `"pair":{"state":"active","partner":"sh","unreachable":true,"unreachable_age_ns":42000000000,` +
		`"local":{"keys":1}},`
	quoted := strings.NewReplacer(`"`, `\"`).Replace // the status is JSON in a JSON string
	r.edit.Store(strings.NewReplacer(quoted(`"node_id":`), quoted(pair+`"node_id":`)))
	logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session})).shows(t, "", http.StatusOK,
		"Degraded", "Paired with sh: NOT READY, unreachable for 42s.", "any change made there in the last 42s",
		"only in cn-test-1: 1 key", "runbooks#partner-unreachable", "meridian region takeover --lost sh")
}

func TestJumpIgnoresCaseAndSaysIfNoNameMatches(t *testing.T) {
	r := startRegion(t)
	for _, name := range []string{"Temp", "viewer"} {
		r.ram(t, protocol.ActionCreateUser, "UserName", name)
		r.ram(t, protocol.ActionCreatePolicy, "PolicyName", name+"-policy", "PolicyDocument", policyOnKeys(0, 1))
	}
	b := logIn(t, startConsole(t, Region{ID: regionID, Session: r.Session}))
	b.shows(t, "users?user=temp&policy=temp", http.StatusOK, ">Temp</a>", ">Temp-policy<")
	b.shows(t, "users?user=u&policy=u", http.StatusOK, `No user's name starts with "u"`, `No policy's name starts with "u"`)
}
