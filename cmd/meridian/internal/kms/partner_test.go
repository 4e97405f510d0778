package kms

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// These are the responses that a scriptedPair can be told to send. The value hang means that it never responds, and
// hangUp that it closes the connection. toEast and toWest reject a change, and name the region in which to make it.
const (
	hang    = "hang"
	hangUp  = "hang up"
	toEast  = `{"Code":"Rejected.Replication","Details":{"HomeRegion":"east"}}`
	toWest  = `{"Code":"Rejected.Replication","Details":{"HomeRegion":"west"}}`
	refused = `{"Code":"NoPermission"}`
)

// scriptedPair fakes two paired regions, named east and west. Each call gets the response body that is configured under
// the key "REGION ACTION", or {} if there is none.
type scriptedPair struct {
	*Client // sends its calls to the region east

	mu       sync.Mutex
	calls    []string // the calls received, each as "REGION ACTION KEY"
	warnings []string
}

func newScriptedPair(t *testing.T, bodies map[string]string) *scriptedPair {
	p := new(scriptedPair)
	connect := func(region string) PairRegion {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			call := region + " " + r.Header.Get("x-acs-action")
			p.mu.Lock()
			p.calls = append(p.calls, strings.TrimSpace(call+" "+r.FormValue("KeyId")))
			p.mu.Unlock()
			w.Header().Set("X-Meridian-Region", region)
			body, found := bodies[call]
			switch {
			case !found:
				body = "{}"
			case body == hang:
				<-t.Context().Done()
			case body == hangUp:
				panic(http.ErrAbortHandler)
			case strings.HasPrefix(body, `{"Code"`):
				w.WriteHeader(http.StatusConflict)
			}
			fmt.Fprint(w, body)
		}))
		t.Cleanup(node.Close)
		cfg := client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: crypto.Secret("secret")}
		conn, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		return PairRegion{ID: region, Conn: conn}
	}
	pair := &Pair{Own: connect("east"), Partner: connect("west"), FollowsHome: true}
	pair.Warn = func(format string, args ...any) { p.warnings = append(p.warnings, fmt.Sprintf(format, args...)) }
	p.Client = &Client{Conn: pair.Own.Conn, Pair: pair}
	t.Cleanup(p.Close)
	return p
}

// In a pair of regions, a key can be changed only in the region that owns it, its home region. If the region east
// rejects a change and names west as the home region, the client retries in west, but only once. Later calls then go to
// west too. In the table, the fields east and west hold each region's response to EnableKey.
func TestRejectedChangeGoesToItsHomeOnce(t *testing.T) {
	const arn = "acs:kms:east:1:key/k"
	for name, test := range map[string]struct {
		east, west, key string
		scope           Scope
		wantErr         bool
		want            string // the calls that the regions must receive
	}{
		"accepted": {east: "{}", key: "k", want: "east EnableKey k, east DescribeKey k"},
		"other home": {
			east: toWest, west: "{}", key: arn,
			want: "east EnableKey " + arn + ", west EnableKey k, west DescribeKey k",
		},
		"both reject": {
			east: toWest, west: toEast, key: "k", wantErr: true,
			want: "east EnableKey k, west EnableKey k, west DescribeKey k",
		},
		"no home":         {east: refused, key: "k", wantErr: true, want: "east EnableKey k, east DescribeKey k"},
		"unknown outcome": {east: hangUp, key: "k", wantErr: true, want: "east EnableKey k, east DescribeKey k"},
		// These two requests would mean something else in west, so they are not retried there. The first is limited to
		// one region, and the second uses alias/default, which is a different key in each region.
		"one region": {
			east: toWest, key: "k", scope: ScopeRegion, wantErr: true,
			want: "east EnableKey k, east DescribeKey k",
		},
		"regional alias": {
			east: toWest, key: protocol.FirstAlias, wantErr: true,
			want: "east EnableKey alias/default, east DescribeKey k",
		},
	} {
		p := newScriptedPair(t, map[string]string{"east EnableKey": test.east, "west EnableKey": test.west})
		_, err := p.WithReason("a copy of the client").EnableKey(t.Context(), test.key, test.scope)
		if (err != nil) != test.wantErr {
			t.Errorf("%s: got the error %v, want one: %t", name, err, test.wantErr)
		}
		if _, err := p.Describe(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(p.calls, ", "); got != test.want {
			t.Errorf("%s: got the calls %q, want %q", name, got, test.want)
		}
		if wantWarning := strings.Contains(test.want, "west"); (len(p.warnings) == 1) != wantWarning {
			t.Errorf("%s: got the warnings %q, want one: %t", name, p.warnings, wantWarning)
		}
	}
}

// An access key was never used in the region east, so the client asks the partner region, west, for its last use. If
// west denies the query or hangs, the text must not say "never", but that uses in west are not counted. The access key
// is looked up twice, but the client must check only once whether west is reachable.
func TestLastUseSaysIfThePartnersUsesAreMissing(t *testing.T) {
	const unused = `{"AccessKeyLastUsed":{"KnownSince":"2026-01-01T00:00:00Z"}}`
	const missing = "no known use (not counted: uses in west)"
	for _, test := range []struct{ call, body, want string }{
		{"west GetAccessKeyLastUsed", unused, "never"},
		{"west GetAccessKeyLastUsed", `{"AccessKeyLastUsed":{"LastUsedDate":"2026-03-01T00:00:00Z"}}`, "2026-03-01T00:00:00Z"},
		{"west GetAccessKeyLastUsed", refused, missing},
		{"west DescribeRegions", hang, missing},
	} {
		p := newScriptedPair(t, map[string]string{"east GetAccessKeyLastUsed": unused, test.call: test.body})
		for range 2 {
			k := AccessKey{ID: "id", Created: "2026-02-01T00:00:00Z"}
			if err := p.LoadLastUse(t.Context(), &k); err != nil || k.LastUseText() != test.want {
				t.Errorf("%s responds with %s: got %q and %v, want %q",
					test.call, test.body, k.LastUseText(), err, test.want)
			}
		}
		p.mu.Lock()
		checks := strings.Count(strings.Join(p.calls, " "), "west DescribeRegions")
		p.mu.Unlock()
		if checks != 1 || (len(p.warnings) == 1) != (test.want == missing) {
			t.Errorf("%s responds with %s: got %d checks and the warnings %q; want one check, and a warning only if west fails",
				test.call, test.body, checks, p.warnings)
		}
	}
}

// The client has described a key in the region east, but the region west owns that key. The copy in east may be stale.
// So RequirePrimary, which runs before a change to the key, must fetch the description again from west.
func TestKeyIsDescribedAgainInItsHome(t *testing.T) {
	const paired = `{"KeyMetadata":{"KeyId":"k","Pairing":{"HomeRegion":"west"}}}`
	p := newScriptedPair(t, map[string]string{"east DescribeKey": paired, "west DescribeKey": paired})
	k, err := p.Describe(t.Context(), "k")
	if err == nil {
		err = p.RequirePrimary(t.Context(), &k, "a change")
	}
	if err != nil || k.Region != "west" {
		t.Errorf("got the description of %q and %v, want that of west", k.Region, err)
	}
}

// After a failover, the endpoint of the region east may lead to its partner, west. A command that queries both regions
// then gets its first response from west. It must not ask west again, and must report that east is missing from the
// result.
func TestOwnRegionIsReportedMissingIfItsEndpointLeadsToThePartner(t *testing.T) {
	p := newScriptedPair(t, nil)
	p.Pair.Own.Conn = p.Pair.Partner.Conn
	missing := p.AskPartner(t.Context(), func(*Client) error {
		t.Error("west is asked a second time")
		return nil
	})
	if want := []string{"east"}; !slices.Equal(missing, want) || !slices.Equal(p.PartnerIDs(t.Context()), want) {
		t.Errorf("got the missing regions %q and the partner %q, want %q", missing, p.PartnerIDs(t.Context()), want)
	}
}

// A caller who may not call ListTrustedRegions learns the partner region from DescribeRegions instead. Each case gives
// the last JSON fields of that response, and the expected partners. The client caches the result, so the test expires
// the cache after each case.
func TestPartnerIsLookedUpWithoutSpecialPermission(t *testing.T) {
	const regions = `{"Regions":{"Region":[{"RegionId":"east"},{"RegionId":"north"},{"RegionId":"west"}]}`
	bodies := map[string]string{"east ListTrustedRegions": refused}
	p := newScriptedPair(t, bodies)
	p.Pair.Partner = PairRegion{}
	for _, test := range []struct{ fields, want string }{
		{`,"Paired":false}`, ""},
		{`,"Paired":true,"Partner":{"RegionId":"west"}}`, "west"},
		{`,"Paired":false,"Partner":{"RegionId":"west"}}`, ""}, // the pairing with west has ended
		{`}`, ""}, // another service
	} {
		p.mu.Lock()
		bodies["east DescribeRegions"] = regions + test.fields
		p.mu.Unlock()
		if got := strings.Join(p.PartnerIDs(t.Context()), " "); got != test.want {
			t.Errorf("DescribeRegions ends with %s: got %q, want %q", test.fields, got, test.want)
		}
		p.Pair.lookupExpires = p.Pair.lookupExpires.Add(-partnerCheckInterval)
	}
}

// The audit records from the region west are complete only from time 3 on. When they are merged with the local records,
// the local one from time 1 must be dropped. Otherwise the list would show a period for which it is incomplete.
func TestAuditRowsOfTwoRegionsCoverTheSamePeriod(t *testing.T) {
	rows := AuditRows{Records: []AuditRecord{{Time: "4"}, {Time: "1"}}}
	rows.addRegion(AuditRows{Records: []AuditRecord{{Time: "5"}, {Time: "3"}}, Before: "3"}, "west")
	var got []string
	for _, r := range rows.Records {
		got = append(got, r.Time+r.Region)
	}
	if want := []string{"5west", "4", "3west"}; !slices.Equal(got, want) || rows.Before != "3" {
		t.Errorf("got %q from %q on, want %q from 3 on", got, rows.Before, want)
	}
}
