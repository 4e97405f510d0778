package loadgen

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"

	"meridian/cluster/protocol"
)

// BatchParams returns the parameters of a batch action with these defaults and items.
func BatchParams(defaults map[string]string, items []map[string]string) map[string]string {
	text, _ := json.Marshal(items) // maps of strings always encode
	params := map[string]string{protocol.ParamItems: string(text)}
	maps.Copy(params, defaults)
	return params
}

// ItemError means that a batch action succeeded, but some of its items failed.
type ItemError struct {
	Code      string // of the first item that failed
	Succeeded int    // the number of items that did not fail
}

func (e *ItemError) Error() string { return e.Code }

var errIncompleteBatch = errors.New("the response does not have one result per item")

// CheckBatch checks that the JSON response to a batch action has count items, and that all succeeded. If some failed,
// the error is an [*ItemError].
func CheckBatch(body []byte, count int) error {
	// Decoding a response costs as much as producing it, so the usual one is only scanned.
	if bytes.Count(body, []byte(`"KeyVersionId":`)) == count && !bytes.Contains(body, []byte(`"Code":`)) {
		return nil
	}
	var response struct {
		Items struct{ Item []struct{ Code string } }
	}
	if err := json.Unmarshal(body, &response); err != nil || len(response.Items.Item) != count {
		return errIncompleteBatch
	}
	failure := new(ItemError)
	for _, item := range response.Items.Item {
		failure.Code = cmp.Or(failure.Code, item.Code)
		if item.Code == "" {
			failure.Succeeded++
		}
	}
	if failure.Code == "" {
		return errIncompleteBatch
	}
	return failure
}
