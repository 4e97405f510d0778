package protocol

import "strings"

// AWSAccount returns an account id as it appears in the ARNs of the AWS API: its last twelve digits, padded with zeros.
// Some clients reject other lengths. Clients store these ARNs, so the form must never change.
func AWSAccount(account string) string {
	const digits = 12
	padded := strings.Repeat("0", digits) + account
	return padded[len(padded)-digits:]
}

// ToAWSARN converts the ARN of a key or an alias, acs:kms:REGION:ACCOUNT:RESOURCE, to that of the AWS API. It returns
// "" for other text.
func ToAWSARN(arn string) string {
	fields := strings.SplitN(arn, ":", 5)
	if len(fields) < 5 || fields[0] != "acs" || fields[1] != "kms" {
		return ""
	}
	return "arn:aws:kms:" + fields[2] + ":" + AWSAccount(fields[3]) + ":" + fields[4]
}

// AWSKeyARN returns the ARN by which clients of the AWS API know a key.
func AWSKeyARN(region, account, keyID string) string {
	return "arn:aws:kms:" + region + ":" + AWSAccount(account) + ":key/" + keyID
}
