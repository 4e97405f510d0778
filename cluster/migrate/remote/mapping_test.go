package remote

import "testing"

// A mapping picks a migration's destination key from the source key's id and aliases. It is a list of rules "SOURCE =>
// DESTINATION", and the first matching rule wins. A "*" in the destination is replaced by the text that the "*" in the
// source has matched. Without rules, a key maps to its first alias in sort order. An empty expected value means that no
// rule matches.
func TestMapping(t *testing.T) {
	for _, c := range []struct {
		rules []string
		names []string
		want  string
	}{
		{nil, []string{"11111111-2222-4333-8444-555555555555", "alias/pay"}, "alias/pay"},
		{nil, []string{"11111111-2222-4333-8444-555555555555"}, ""},
		{nil, []string{"alias/b", "alias/a"}, "alias/a"},
		{[]string{"alias/b => alias/x", "alias/* => alias/*"}, []string{"alias/b", "alias/a"}, "alias/x"},
		{[]string{"alias/*-hz => alias/*-sh"}, []string{"alias/pay-hz"}, "alias/pay-sh"},
		{[]string{"alias/*-hz => alias/*-sh"}, []string{"alias/-hz"}, "alias/-sh"},
		{[]string{"alias/a*a => alias/*"}, []string{"alias/a"}, ""}, // the prefix and the suffix must not overlap
		{[]string{"* => alias/all"}, []string{"11111111-2222-4333-8444-555555555555"}, "alias/all"},
		{[]string{" id1=>id2 "}, []string{"id1"}, "id2"},
		{[]string{"id1 => id2"}, []string{"id10"}, ""},
		{[]string{"acs:kms:cn-a:1:key/id1 => alias/x"}, []string{"id1", "alias/a"}, "alias/x"},
		{[]string{"acs:kms:cn-a:1:alias/a => acs:kms:cn-b:1:alias/x"}, []string{"id1", "alias/a"}, "acs:kms:cn-b:1:alias/x"},
		{[]string{"acs:kms:cn-a:1:alias/*-hz => alias/*-sh"}, []string{"alias/pay-hz"}, "alias/pay-sh"},
		{[]string{"acs:kms:cn-a:1:alias/a => alias/x"}, []string{"id1", "alias/b"}, ""},
	} {
		m, err := ParseMapping(c.rules)
		if err != nil {
			t.Fatal(err)
		}
		if got, ok := m.Target(c.names); got != c.want || ok != (c.want != "") {
			t.Errorf("%q of %q: %q, want %q", c.rules, c.names, got, c.want)
		}
	}
	for _, bad := range []string{
		"", "a", "a =>", "=> b", "a** => b", "a* => b**", "a => b*",
		"acs:kms:cn-a => b", "acs:kms:cn-a:1:key/ => b", "acs:kms:cn-a:1:id => b", "acs:kms::1:key/id => b", "acs:kms:cn-a:1:key/alias/a => b", "acs:kms:* => b",
	} {
		if _, err := ParseMapping([]string{bad}); err == nil {
			t.Errorf("the rule %q was accepted, want an error", bad)
		}
	}
}

// A rule that names its source key by an ARN of the wrong region is rejected before any row is read.
func TestMappingOfAnotherRegion(t *testing.T) {
	m, err := ParseMapping([]string{"alias/a => alias/b", "acs:kms:cn-a:1:key/id => acs:kms:cn-b:1:alias/x"})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.CheckSource("cn-a"); err != nil {
		t.Error(err)
	}
	if err := m.CheckSource("cn-b"); err == nil || err.Error() != "id is given as a key of region cn-a, but the source region is cn-b" {
		t.Errorf("CheckSource returned %v; "+
			`want the error "id is given as a key of region cn-a, but the source region is cn-b"`, err)
	}
}

// usesAliases reports whether any rule could match an alias. If none can, a run need not look aliases up.
func TestMappingByAlias(t *testing.T) {
	for from, want := range map[string]bool{
		"alias/*": true, "alias/pay": true, "*": true, "al*": true, "alias/pay*": true, "acs:kms:cn-a:1:alias/pay": true,
		"08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4f8a1": false, "08c3*": false, "acs:kms:cn-a:1:key/08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4f8a1": false, "alp*": false,
	} {
		m, err := ParseMapping([]string{"08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4f8a2 => alias/x", from + " => alias/y"})
		if err != nil || m.usesAliases() != want {
			t.Errorf("%s: ParseMapping returned %v, %v; want %v and no error", from, m.usesAliases(), err, want)
		}
	}
}
