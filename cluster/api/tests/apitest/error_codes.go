package apitest

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// commonCodes lists the error codes that any action may return in addition to its own: the general ones, and those from
// parsing and authenticating a request.
var commonCodes = []string{
	protocol.CodeMissingParameter, protocol.CodeInvalidParameter, protocol.CodeForbiddenNoPermission,
	protocol.CodeRejectedThrottling, protocol.CodeServiceUnavailableTemporary, protocol.CodeInternalFailure,
	protocol.CodeUnsupportedHTTPMethod, protocol.CodeParseRequestParameterException, protocol.CodeIllegalTimestamp,
	protocol.CodeIncompleteSignature, protocol.CodeInvalidSignatureMethod,
	protocol.CodeInvalidAccessKeyIdNotFound, protocol.CodeForbiddenAccessKey, protocol.CodeSignatureDoesNotMatch,
	protocol.CodeInvalidTimeStampFormat, protocol.CodeInvalidTimeStampExpired,
	protocol.CodeSignatureNonceUsed, protocol.CodeInvalidSecurityToken, protocol.CodeInvalidSecurityTokenExpired,
	protocol.CodeInvalidParameterFormat, protocol.CodeInvalidVersion, protocol.CodeInvalidActionNotFound,
}

// unreached maps "ACTION CODE" to a reason, for each documented error that no test can trigger.
var unreached = map[string]string{}

// returnedCodes collects the error codes that each action has returned in the tests of this process.
var returnedCodes = struct {
	sync.Mutex
	of map[string]map[string]bool
}{of: map[string]map[string]bool{}}

// checkCode records a response's error code. It fails the test if the action table, which documents each action's
// errors, does not allow that code for the action.
func checkCode(tb testing.TB, action, code string) {
	tb.Helper()
	returnedCodes.Lock()
	defer returnedCodes.Unlock()
	if returnedCodes.of[action] == nil {
		returnedCodes.of[action] = map[string]bool{}
	}
	returnedCodes.of[action][code] = true
	a := Entry(action)
	if code == "" || a == nil || slices.Contains(a.Errors, code) || slices.Contains(commonCodes, code) {
		return
	}
	if code == protocol.CodeRejectedReplication && a.Kind == protocol.KindWrite {
		return // any write can get this in a paired region
	}
	if code == protocol.CodeNoPermission && a.Version == protocol.RAMVersion {
		return
	}
	takesARN := func(p actions.ParamSpec) bool { return p.Type == actions.TypeKeyID || p.Name == "ResourceId" }
	if code == protocol.CodeInvalidParameterWrongRegion && slices.ContainsFunc(a.Params, takesARN) {
		return // any action that takes an ARN can be given one of another region
	}
	tb.Errorf("%s returned %s, which its entry in the action table does not list", action, code)
}

// Suite names a package of tests. Each package is a process of its own, so each documented error is assigned to the one
// suite that must trigger it.
type Suite string

// The suites.
const (
	ActionsSuite Suite = "cluster/api/tests/actions"
	UsersSuite   Suite = "cluster/api/tests/users"
	PairsSuite   Suite = "cluster/api/tests/pairs"
	OtherSuite   Suite = "" // has no errors to trigger
)

// suiteOf returns the suite that must trigger an error of an action.
func suiteOf(a actions.Action, code string) Suite {
	switch {
	case a.Version != protocol.KMSVersion:
		return UsersSuite
	case code == protocol.CodeRejectedReplication, code == protocol.CodeRejectedReplicationPending:
		return PairsSuite
	case a.Name == "UpdateAlias" && code == protocol.CodeRejectedLimitExceeded: // only for a replicated key
		return PairsSuite
	default:
		return ActionsSuite
	}
}

// Main runs a suite's tests. It fails a complete run if they have not triggered each error code that the action table
// lists and suiteOf assigns to the suite.
func Main(m *testing.M, suite Suite) {
	debug.SetGCPercent(400) // The tests have a small heap and allocate quickly.
	result := m.Run()
	if wholeRun() {
		for _, problem := range unseenCodes(suite) {
			fmt.Println(problem)
			result = 1
		}
	}
	os.Exit(result)
}

// wholeRun reports whether all tests of the package were run.
func wholeRun() bool {
	for _, name := range []string{"test.run", "test.skip", "test.list", "test.fuzz", "test.fuzzworker"} {
		if f := flag.Lookup(name); f != nil && f.Value.String() != f.DefValue {
			return false
		}
	}
	return !testing.Short() && !tier.Quick()
}

// unseenCodes reports the error codes that the action table documents, but that the suite has not received.
func unseenCodes(suite Suite) (problems []string) {
	for _, a := range append(AllActions(), *Entry(protocol.ActionAssumeRoleWithOIDC)) {
		// Skip Meridian's own actions. Tests call most of them through the Go client, which bypasses checkCode.
		if a.Version == protocol.MeridianVersion {
			continue
		}
		for _, code := range a.Errors {
			place := a.Name + " " + code
			seen := returnedCodes.of[a.Name][code]
			switch {
			case !seen && unreached[place] == "" && suiteOf(a, code) == suite:
				problems = append(problems, place+" is in the action table, but no test in "+string(suite)+" triggers it")
			case seen && unreached[place] != "":
				problems = append(problems, place+" is triggered by a test: remove it from unreached")
			}
		}
	}
	for place := range unreached {
		name, code, _ := strings.Cut(place, " ")
		if a := Entry(name); a == nil || !slices.Contains(a.Errors, code) {
			problems = append(problems, place+" is not listed by any entry of the table")
		}
	}
	return problems
}

// ErrorCode returns the code of an API error. For any other error it returns the printed form, which is "<nil>" for
// success.
func ErrorCode(err error) string {
	var e *client.Error
	if errors.As(err, &e) {
		return e.Code
	}
	return fmt.Sprint(err)
}
