package kms

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strconv"
)

// MaxPageSize is the largest PageSize that the API accepts.
const MaxPageSize = 100

// listBody is the response of a list action. Each action sets one of the lists, and the fields of its paging style.
type listBody[T any] struct {
	Keys, Aliases, KeyVersions, Tags, Users, AccessKeys, Policies, PolicyVersions, Transfers, Issuers, LockOuts []T

	TotalCount   int
	Marker, Next string
}

// items returns the list. It is never nil, so that JSON shows [] and not null.
func (b listBody[T]) items() []T {
	all := slices.Concat(
		b.Keys, b.Aliases, b.KeyVersions, b.Tags, b.Users, b.AccessKeys, b.Policies, b.PolicyVersions, b.Transfers,
		b.Issuers, b.LockOuts,
	)
	return append([]T{}, all...)
}

// getList calls a list action that has no pages.
func getList[T any](ctx context.Context, c *Client, action string, p params) ([]T, error) {
	body, err := get[listBody[T]](ctx, c, action, p)
	return body.items(), err
}

// pages returns the items of the pages that fetch returns, starting at position first, until fetch returns the zero
// position as the next one. An error is the last element.
func pages[T any, Position comparable](
	first Position, fetch func(Position) (items []T, next Position, err error),
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var end Position
		for position := first; ; {
			items, next, err := fetch(position)
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			if next == end {
				return
			}
			position = next
		}
	}
}

// numberedPages returns the items of an action that pages by number.
func numberedPages[T any](ctx context.Context, c *Client, action string, p params) iter.Seq2[T, error] {
	return pages(1, func(number int) ([]T, int, error) {
		body, err := get[listBody[T]](ctx, c, action, p.withPage(number, MaxPageSize))
		items := body.items()
		if len(items) == 0 || number*MaxPageSize >= body.TotalCount {
			return items, 0, err
		}
		return items, number + 1, err
	})
}

func (p params) withPage(number, size int) params {
	return p.with("PageNumber", strconv.Itoa(number)).with("PageSize", strconv.Itoa(size))
}

// markedPages returns the items of an action that pages by marker.
func markedPages[T any](ctx context.Context, c *Client, action string, p params) iter.Seq2[T, error] {
	return pages("", func(marker string) ([]T, string, error) {
		body, err := get[listBody[T]](ctx, c, action, maps.Clone(p).with("Marker", marker))
		return body.items(), body.Marker, err
	})
}

// maxRAMItems is the largest MaxItems that RAM accepts.
const maxRAMItems = 1000

// maxItems returns the parameter that limits the length of a page that has a marker.
func maxItems(limit int) params { return params{"MaxItems": strconv.Itoa(limit)} }

// Collect returns the items of a list up to its end or its error. The slice is never nil, so that JSON shows [].
func Collect[T any](list iter.Seq2[T, error]) ([]T, error) {
	all := []T{}
	for item, err := range list {
		if err != nil {
			return all, err
		}
		all = append(all, item)
	}
	return all, nil
}
