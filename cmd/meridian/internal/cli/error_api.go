package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
)

// CallError turns what a call failed with into one line for people (what
// happened, why, what to do, request id) and an exit code. Errors that did not
// come from a call pass through.
func CallError(err error, node, keySource string, now time.Time) error {
	if err == nil || errors.As(err, new(*exitError)) {
		return err
	}
	if refused, ok := errors.AsType[*client.Error](err); ok {
		if node == "" {
			node = "the node"
		}
		text := refusalText(refused, node, keySource, now)
		switch {
		case refused.RequestID == "":
		case lacksPermission(refused), refused.Code == protocol.CodeForbiddenAccessKey:
			text += ". Whoever may read policies sees why: meridian explain " + refused.RequestID
		default:
			text += " (request " + refused.RequestID + ")"
		}
		return Fail(refusalExit(refused), &refusal{text, refused})
	}
	if text, ok := wrongPortText(err); ok {
		return Fail(ExitFailed, &refusal{text, err})
	}
	switch {
	case errors.Is(err, context.Canceled):
		return Fail(ExitInterrupted, errors.New("interrupted"))
	case errors.Is(err, client.ErrOutcomeUnknown):
		return Fail(ExitUnavailable, fmt.Errorf("no answer came, so whether this was done is unknown: look before you repeat it (%w)", err))
	}
	if transport(err) {
		return Fail(ExitUnavailable, fmt.Errorf("no node answers: %w. Check --endpoint and that the servers run%s", err, PortHint(err)))
	}
	return err
}

// refusal is what a call failed with, in words for people.
type refusal struct {
	text  string
	cause error
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.cause }

// refusalExit is the exit code for an answer that is an error.
func refusalExit(e *client.Error) int {
	switch code := e.Code; {
	case code == protocol.CodeInvalidParameter && blobRefused(e), code == protocol.CodeInvalidKeyMaterial:
		return ExitVerification
	case code == protocol.CodeInvalidActionNotFound, code == "HTTP" && e.Status < http.StatusInternalServerError:
		return ExitFailed
	case strings.HasPrefix(code, "InvalidAccessKeyId"), strings.HasPrefix(code, "InvalidTimeStamp"), code == "SignatureDoesNotMatch",
		code == protocol.CodeSignatureNonceUsed, code == protocol.CodeIncompleteSignature, code == protocol.CodeInvalidSecurityToken, code == protocol.CodeInvalidSignatureMethod:
		return ExitDenied
	case code == protocol.CodeMissingParameter, code == protocol.CodeInvalidParameter, code == protocol.CodeValidationError, code == protocol.CodeUnsupportedAlias,
		code == protocol.CodeMalformedPolicyDocument:
		return ExitUsage
	case e.Status == http.StatusNotFound:
		return ExitNotFound
	case e.Status == http.StatusForbidden, e.Status == http.StatusUnauthorized:
		return ExitDenied
	case e.Status == http.StatusServiceUnavailable, e.Status == http.StatusTooManyRequests, e.Status == http.StatusBadGateway, e.Status == http.StatusGatewayTimeout:
		return ExitUnavailable
	}
	return ExitFailed
}

// Forbidden says that a call lacked a permission.
func Forbidden(err error) bool {
	refused, ok := errors.AsType[*client.Error](err)
	return ok && lacksPermission(refused)
}

// ReasonOf returns the reason in the details of an API error, or "" if there is none.
func ReasonOf(err error) protocol.Reason {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Details.Reason
	}
	return ""
}

// isUnknownAction reports whether the service does not have the action that was called.
func isUnknownAction(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && (e.Code == protocol.CodeInvalidActionNotFound || e.Code == protocol.CodeInvalidVersion)
}

// lacksPermission knows the codes of KMS, of its dry runs, and of RAM.
func lacksPermission(e *client.Error) bool {
	return e.Code == protocol.CodeForbiddenNoPermission || e.Code == protocol.CodeAccessDeniedError || e.Code == protocol.CodeNoPermission
}

// blobRefused reports whether the server rejected the ciphertext of a request.
func blobRefused(e *client.Error) bool { return e.Details.Parameter == "CiphertextBlob" }

// PairRefused reports whether an asymmetric key could not decrypt the ciphertext of a request.
func PairRefused(e *client.Error) bool {
	return e.Details.Reason == protocol.ReasonInvalidAsymmetricCiphertext
}

// refusalText is what happened, why and what to do, without the request id.
func refusalText(e *client.Error, node, keySource string, now time.Time) string {
	if lacksPermission(e) {
		return "Denied: " + PlainMessage(e)
	}
	switch e.Code {
	case protocol.CodeSignatureDoesNotMatch:
		return signatureText(e, node, keySource)
	case protocol.CodeInvalidTimeStampExpired:
		if text, ok := clockText(e.Details.ServerTime, node, now); ok {
			return text
		}
	case protocol.CodeInvalidAccessKeyIdNotFound:
		return fmt.Sprintf("%s does not know the access key%s. Check the key and the endpoint %s", strings.Replace(node, "the node", "The node", 1), fromSource(keySource), e.Endpoint)
	case protocol.CodeForbiddenAccessKey:
		return fmt.Sprintf("The access key%s is not active", fromSource(keySource))
	case protocol.CodeEntityNotExistUser:
		return PlainMessage(e) + ". Those there are: meridian user list"
	case protocol.CodeEntityNotExistPolicy:
		return PlainMessage(e) + ". Those there are: meridian policy list"
	case protocol.CodeLimitExceededUserAccessKey:
		return PlainMessage(e) + ". Delete one that is used no more: meridian ak list"
	case protocol.CodeInvalidParameter:
		if PairRefused(e) || e.Details.Reason == protocol.ReasonInvalidCiphertext {
			return PlainMessage(e)
		}
		if blobRefused(e) {
			return "CiphertextBlob does not open: it is damaged, its encryption context is another, or it is not one of ours"
		}
	case protocol.CodeInvalidParameterWrongRegion:
		return PlainMessage(e) + movingText(e)
	case protocol.CodeServiceUnavailableTemporary:
		return PlainMessage(e) + ". Another node may answer, or this one in a moment; meridian status says what is wrong"
	case protocol.CodeInvalidActionNotFound:
		return PlainMessage(e) + ". The endpoint " + e.Endpoint + " may be another version"
	}
	if text, ok := keyText(e); ok {
		return text
	}
	if e.Code == "HTTP" {
		return PlainMessage(e) + ". " + noAPIHint(e)
	}
	text := PlainMessage(e)
	if e.Recommend != "" {
		text += ". " + strings.TrimSuffix(e.Recommend, ".")
	}
	return text + " [" + e.Code + "]"
}

// PlainMessage is the message on one line, without its stop.
func PlainMessage(e *client.Error) string {
	return strings.TrimSuffix(strings.Join(strings.Fields(e.Message), " "), ".")
}

// clockText says by how much this machine's clock is off from a node's.
func clockText(serverTime, node string, now time.Time) (string, bool) {
	at, err := time.Parse(time.RFC3339, serverTime)
	if err != nil {
		return "", false
	}
	offset := now.Sub(at)
	way := "ahead of"
	if offset < 0 {
		offset = -offset
		way = "behind"
	}
	return fmt.Sprintf("Your clock is %d min %s %s (limit 15). Nothing is wrong with the key pair", int(offset.Round(time.Minute)/time.Minute), way, node), true
}

// fromSource says where an access key came from, if that is known.
func fromSource(keySource string) string {
	if keySource == "" {
		return ""
	}
	return " (from " + keySource + ")"
}

// transport says that an error is one of the connection.
func transport(err error) bool {
	var timeout net.Error
	return errors.As(err, new(*net.OpError)) || errors.As(err, new(*net.DNSError)) || errors.As(err, &timeout) && timeout.Timeout() ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
