package loadgen

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"syscall"
)

// errorCode returns the API error code in a response body, or the HTTP status if the body has none.
func errorCode(status int, body []byte) string {
	var response struct{ Code string }
	if err := json.Unmarshal(body, &response); err != nil || response.Code == "" {
		return "HTTP " + strconv.Itoa(status)
	}
	return response.Code
}

// recordFailure counts a failed call of case i.
func (w *worker) recordFailure(i int, err error) {
	if w.results[i].Errors == nil {
		w.results[i].Errors = map[string]int64{}
	}
	w.results[i].Errors[failureKind(err)]++
	partial, ok := errors.AsType[*ItemError](err)
	if ok {
		w.results[i].PartialItems += int64(partial.Succeeded)
	}
}

// failureKind classifies an error for the report: by its API error code, by the error of Case.Check, or as one of a few
// kinds of connection failure.
func failureKind(err error) string {
	var apiErr *apiError
	var checkErr *checkError
	var timeout net.Error
	switch {
	case errors.As(err, &apiErr):
		return apiErr.code
	case errors.As(err, &checkErr):
		return checkErr.Error()
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded),
		errors.As(err, &timeout) && timeout.Timeout():
		return "timeout"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE),
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "connection closed"
	}
	return "connection: " + err.Error()
}
