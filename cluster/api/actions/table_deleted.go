package actions

import "meridian/cluster/api/protocol"

// deletedActions is the table of the actions on keys whose deletion window is over.
var deletedActions = []Action{
	{
		Name: protocol.ActionListDeletedKeys, Handle: handleListDeletedKeys,
		Summary: "Lists the keys that are gone for all other actions and can still be undeleted, " + decimal(deletedKeysPageSize) + " at a time in the order of their ids.",
		Params:  []ParamSpec{{Name: "From", Max: 36, Note: "the key id to begin at"}},
		ResponseFields: []ResponseField{
			{"Keys.Key[].KeyId", "string", ""},
			{"Keys.Key[].Description", "string", ""},
			{"Keys.Key[].DeleteDate", "timestamp", "since when it is gone"},
			{"Keys.Key[].DestroyDate", "timestamp", "until when it is kept"},
			{"Next", "string", "From of the next call; empty: these are all"},
		},
	},
	{
		Name: protocol.ActionUndeleteKey, Handle: handleUndeleteKey,
		Summary:        "Gives a key of ListDeletedKeys back, with its versions, tags and policy and without aliases, also beyond the region's limits.",
		Params:         []ParamSpec{keyIDParam},
		ResponseFields: []ResponseField{{"KeyState", "string", "Disabled, or PendingImport without material"}},
		Errors:         keyErrors(),
	},
}
