package migrate

import (
	"slices"
	"strings"
	"testing"

	"meridian/crypto"
)

// A program gets no secret that Meridian itself reads, under whatever name, unless somebody says so; all else it gets as before.
func TestProgramsGetNoSecrets(t *testing.T) {
	all := []string{
		"PATH=/bin", "HOME=/root", "LANG=C", "ROWS=/rows", "EMPTY=", "PUBLIC_DB=postgres://reader@db/keys", "SITE=https://app:pw@example.org",
		"ALIBABA_CLOUD_ACCESS_KEY_ID=ak", "ALIBABA_CLOUD_ACCESS_KEY_SECRET=other", "SOURCE_SECRET=s3cret\n", "DB=postgres://app:pw@db/keys", "OLD_DB=mysql://app:p%w@db/keys",
		"PGPASSWORD=pw", "MYSQL_PWD=pw", // released programs rely on these
	}
	for _, variable := range all {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	for _, c := range []struct {
		pass           []string
		want, withheld string
	}{
		{nil, "PATH HOME LANG ROWS EMPTY PUBLIC_DB SITE ALIBABA_CLOUD_ACCESS_KEY_ID PGPASSWORD MYSQL_PWD", "ALIBABA_CLOUD_ACCESS_KEY_SECRET SOURCE_SECRET DB OLD_DB"},
		{[]string{}, "PATH HOME LANG", ""},
		{[]string{"DB", "ROWS"}, "PATH HOME LANG ROWS DB", ""},
	} {
		f := execFlags{pass: c.pass}
		env, withheld, err := f.environment(all, &regionFlags{secrets: []crypto.Secret{nil, crypto.Secret("s3cret")}})
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, variable := range env {
			if !slices.Contains(all, variable) {
				t.Errorf("the program gets %q", variable)
			}
			name, _, _ := strings.Cut(variable, "=")
			names = append(names, name)
		}
		if got := strings.Join(names, " "); got != c.want || strings.Join(withheld, " ") != c.withheld {
			t.Errorf("--exec-env %q passes %s and not %s; want %s and not %s", c.pass, got, withheld, c.want, c.withheld)
		}
	}
	f := execFlags{} // nil would be all of this process
	if env, _, err := f.environment([]string{"ALIBABA_CLOUD_ACCESS_KEY_SECRET=s3cret"}, &regionFlags{}); err != nil || env == nil || len(env) != 0 {
		t.Errorf("where only a secret is there the program gets %#v, %v; "+
			"want env != nil, env to be empty and no error", env, err)
	}
	f = execFlags{pass: []string{"NOT_THERE"}}
	if _, _, err := f.environment(all, &regionFlags{}); err == nil || !strings.Contains(err.Error(), "NOT_THERE") {
		t.Errorf("a variable that is not there: %v", err)
	}
}
